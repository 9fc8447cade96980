// SPDX-License-Identifier: Apache-2.0
// Identifies a caller by a JWT. The causes of refusal are literals, so none quotes the token.
// A token outside its validity period still names its caller in the audit log.
#include "api/access/access_internal.h"
#include "dataplane/loop/clock.h"

#define REFUSED(reason, text) \
    { STATUS_UNAUTHENTICATED, reason, "unauthenticated", text }
static const struct access_fault NO_SSO =
    REFUSED("sso_off", "this node does not accept single sign-on tokens: sso.file is not set");
static const struct access_fault FAULTS[SSO_FAULT_COUNT] = {
    [SSO_MALFORMED] =
        REFUSED("token_malformed", "the token is not a well-formed signed JWT of at most 16 KiB"),
    [SSO_UNSIGNED] = REFUSED("token_unsigned", "the token is not signed"),
    [SSO_WRONG_ALGORITHM] =
        REFUSED("wrong_algorithm", "the token's algorithm (alg) is not a public-key algorithm that "
                                   "matches its issuer's key"),
    [SSO_WRONG_ISSUER] =
        REFUSED("wrong_issuer", "the token's issuer (iss) is not in this node's sso.file"),
    [SSO_UNKNOWN_KEY] =
        REFUSED("unknown_key",
                "the token's signing key (kid) is not in this node's jwks_file for its issuer"),
    [SSO_WRONG_SIGNATURE] = REFUSED("wrong_signature", "the token's signature is invalid"),
    [SSO_WRONG_AUDIENCE] =
        REFUSED("wrong_audience", "the token's audience (aud) is not one that this node accepts"),
    [SSO_NO_EXPIRY] = REFUSED("wrong_claims", "the token has no expiry time (exp)"),
    [SSO_NO_USER] =
        REFUSED("wrong_claims", "the token's user claim is missing, is too long, or contains a "
                                "control character, double quote or backslash"),
    [SSO_UNVERIFIED_EMAIL] =
        REFUSED("wrong_claims", "the token's email address is not verified (email_verified)"),
    [SSO_WRONG_GROUPS] =
        REFUSED("wrong_claims", "the token's groups claim is not a string or a list of strings"),
    [SSO_NOT_YET_VALID] =
        REFUSED("token_not_yet_valid", "the token is not valid yet (nbf); check the clocks"),
    [SSO_EXPIRED] = REFUSED("token_expired", "the token has expired"),
    [SSO_WITHDRAWN] = REFUSED(
        "token_revoked", "the token's signing key was removed, or its provider's settings changed"),
};

void access_set_sso(struct access *self, struct sso *sso) {
    self->sso = sso;
}

void access__sign_in(struct access_pass *pass, const struct access *access, struct slice token) {
    if (access->sso == NULL) {
        pass->fault = &NO_SSO;
        return;
    }
    const enum sso_fault fault = sso_sign_in(access->sso, token, &pass->identity);
    if (fault != SSO_OK) {
        pass->fault = &FAULTS[fault];
        return;
    }
    pass->caller.proof = ACCESS_SSO;
    pass->caller.identity = pass->identity;
    pass->caller.claims = sso_identity_claims(pass->identity);
    access__set_name(pass, pass->caller.claims->name);
}

const struct access_fault *access__sso_fault(const struct access_pass *pass) {
    const enum sso_fault fault =
        sso_check(pass->access->sso, pass->caller.identity, loop_wall_us());
    return fault != SSO_OK ? &FAULTS[fault] : NULL;
}

bool access__is_guess(const struct access_fault *fault) {
    return fault == &ACCESS__WRONG_TOKEN || fault == &FAULTS[SSO_WRONG_SIGNATURE];
}

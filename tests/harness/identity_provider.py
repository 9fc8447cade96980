# SPDX-License-Identifier: Apache-2.0
"""A stand-in for an identity provider: it generates keys, publishes them as JWKS files, and signs tokens."""
import base64
import itertools
import json
import os
import pathlib
import time
from typing import Any

from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec, padding, rsa, utils

_numbers = itertools.count(1)


def encode(data: bytes | dict[str, Any]) -> str:
    return base64.urlsafe_b64encode(data if isinstance(data, bytes) else json.dumps(data).encode()).decode().rstrip("=")


def replace_file(path: pathlib.Path, text: str) -> None:
    """Replaces a file atomically, as the kubelet does."""
    draft = path.with_name(f".{path.name}.{next(_numbers)}")
    draft.write_text(text)
    draft.chmod(0o644)
    os.replace(draft, path)


class Key:
    def __init__(self, algorithm: str = "RS256") -> None:
        """The algorithm is RS256 or ES256."""
        self.algorithm, self.id = algorithm, f"key-{next(_numbers)}"
        self.private: Any = rsa.generate_private_key(65537, 2048) if algorithm == "RS256" else ec.generate_private_key(ec.SECP256R1())

    def jwk(self) -> dict[str, Any]:
        numbers = self.private.public_key().public_numbers()
        if self.algorithm == "RS256":
            public = {"kty": "RSA", "n": encode(numbers.n.to_bytes(256, "big")), "e": encode(numbers.e.to_bytes(3, "big"))}
        else:
            public = {"kty": "EC", "crv": "P-256", "x": encode(numbers.x.to_bytes(32, "big")), "y": encode(numbers.y.to_bytes(32, "big"))}
        return {"kid": self.id, "use": "sig", "alg": self.algorithm, **public}

    def sign(self, claims: dict[str, Any], **header: Any) -> str:
        text = f"{encode({'alg': self.algorithm, 'kid': self.id, **header})}.{encode(claims)}"
        if self.algorithm == "RS256":
            signature = self.private.sign(text.encode(), padding.PKCS1v15(), hashes.SHA256())
        else:
            numbers = utils.decode_dss_signature(self.private.sign(text.encode(), ec.ECDSA(hashes.SHA256())))
            signature = b"".join(number.to_bytes(32, "big") for number in numbers)
        return f"{text}.{encode(signature)}"


class IdentityProvider:
    """The provider `idp`. It signs with `key`, whether or not that is published."""

    ISSUER, AUDIENCE = "https://idp.test", "lightcone"

    def __init__(self, *folders: pathlib.Path) -> None:
        """Writes providers.yaml and idp.json into each folder."""
        self.folders, self.key = folders, Key()
        for folder in folders:
            folder.mkdir(exist_ok=True)
            folder.chmod(0o755)  # Nodes may run as another user.
            replace_file(folder / "providers.yaml", f"idp:\n  issuer: {self.ISSUER}\n  audience: {self.AUDIENCE}\n  jwks_file: idp.json\n")
        self.publish(self.key)

    def publish(self, *keys: Key) -> None:
        for folder in self.folders:
            replace_file(folder / "idp.json", json.dumps({"keys": [key.jwk() for key in keys]}))

    def claims(self, user: str, seconds: float = 3600, **more: Any) -> dict[str, Any]:
        return {"iss": self.ISSUER, "aud": self.AUDIENCE, "sub": user, "exp": time.time() + seconds, "jti": str(next(_numbers)), **more}

    def token(self, user: str, seconds: float = 3600, **more: Any) -> str:
        return self.key.sign(self.claims(user, seconds, **more))

// SPDX-License-Identifier: Apache-2.0

package lightcone

import (
	"net/url"
	"regexp"
	"strconv"
	"strings"
)

var (
	addressPattern  = regexp.MustCompile(`^([A-Za-z0-9_.-]+|\[[0-9A-Fa-f:.]+\])(?::([0-9]{1,5}))?$`)
	keyspacePattern = regexp.MustCompile(`^[a-z0-9_-]{1,63}(@[A-Za-z0-9._~-]+)?$`)
)

type target struct {
	addresses       []string
	keyspace, certs string
}

func badURL(format string, args ...any) (target, *Error) {
	return target{}, invalid(format+"; the form is lightcone://HOST[:PORT][,HOST[:PORT]...]/KEYSPACE[?tls=DIR]", args...)
}

// parseURL never quotes a part that could be a password.
func parseURL(text string) (target, *Error) {
	if text == "" {
		return badURL("no URL was given, and LIGHTCONE_URL is not set")
	}
	if !strings.HasPrefix(text, "lightcone://") {
		return badURL("the URL does not begin with lightcone://")
	}
	place, query, _ := strings.Cut(strings.TrimPrefix(text, "lightcone://"), "?")
	hosts, keyspace, _ := strings.Cut(place, "/")
	t := target{keyspace: keyspace}
	var wrongHosts []string
	for _, host := range strings.Split(hosts, ",") {
		parts, port := addressPattern.FindStringSubmatch(host), 7401
		if parts != nil && parts[2] != "" {
			port, _ = strconv.Atoi(parts[2])
		}
		if parts == nil || port < 1 || port > 65535 {
			wrongHosts = append(wrongHosts, host)
		} else {
			t.addresses = append(t.addresses, parts[1]+":"+strconv.Itoa(port))
		}
	}
	const noUser = "the URL must not contain a user; use a certificate or a token"
	if strings.Contains(place, "@") && (wrongHosts != nil || !keyspacePattern.MatchString(keyspace)) {
		return badURL(noUser)
	}
	for _, option := range strings.FieldsFunc(query, func(r rune) bool { return r == '&' }) {
		name, value, _ := strings.Cut(option, "=")
		certs, err := url.PathUnescape(value)
		switch {
		case name != "tls" && strings.Contains(query, "@"):
			return badURL(noUser)
		case name != "tls":
			return badURL("the URL has an unknown option %q", name)
		case err != nil || t.certs != "" || certs == "" || strings.Contains(certs, "\x00"):
			return badURL("tls in the URL must specify one directory, with & and %% percent-encoded")
		}
		t.certs = certs
	}
	switch {
	case keyspace == "":
		return badURL("the URL has no keyspace")
	case !keyspacePattern.MatchString(keyspace):
		return badURL("%q in the URL is not a valid keyspace name (1 to 63 characters: a-z, 0-9, _ and -)", keyspace)
	case wrongHosts != nil:
		return badURL("%q in the URL is not a valid HOST[:PORT]", wrongHosts[0])
	}
	return t, nil
}

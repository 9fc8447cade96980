// SPDX-License-Identifier: Apache-2.0

package lightcone

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"time"
)

const (
	nodeName     = "node.lightcone" // in every node's certificate, whatever its address
	tokenFileMax = 15 << 10         // A node accepts 16 KiB of headers.
)

var tokenStart = regexp.MustCompile(`eyJ|lc_[0-9]`)

// credentials is a certificate directory and a token, whose files may change.
type credentials struct {
	dir, tokenFile string
	allowsPlain    bool

	mu        sync.Mutex
	token     string
	tokenRead time.Time
	files     [][]byte // the CAs, then optionally a certificate and its key
	config    *tls.Config
	checked   time.Time
	inDate    bool // the certificate was valid when loaded; if not, the clock may be wrong
}

func newCredentials(certs, token, tokenFile string) (*credentials, *Error) {
	dir := strings.TrimPrefix(certs, "prefer:")
	if dir == "" {
		return nil, invalid("expected a directory after prefer:")
	}
	if !isToken(token) {
		return nil, invalid("the token contains a space, newline or other invalid character")
	}
	absolute, err := filepath.Abs(dir)
	if err != nil {
		return nil, wrap(ErrInvalidArgument, err)
	}
	c := &credentials{dir: absolute, token: token, allowsPlain: dir != certs}
	if tokenStart.MatchString(tokenFile) {
		if _, err := os.Stat(tokenFile); err != nil { // Its text would reveal the token.
			return nil, invalid("token file: expected the path of a file, but got what looks like a token")
		}
	}
	if tokenFile != "" {
		if c.tokenFile, err = filepath.Abs(tokenFile); err != nil {
			return nil, wrap(ErrInvalidArgument, err)
		}
		if err := c.loadToken(); err != nil {
			return nil, err
		}
	}
	return c, c.load()
}

func isToken(text string) bool {
	return strings.IndexFunc(text, func(r rune) bool { return r < '!' || r > '~' }) < 0
}

// loadToken changes nothing unless the file contains a token.
func (c *credentials) loadToken() *Error {
	content, err := os.ReadFile(c.tokenFile)
	if err != nil {
		return wrap(ErrInvalidArgument, err)
	}
	token := strings.TrimSpace(string(content))
	if len(content) > tokenFileMax || token == "" || !isToken(token) {
		return invalid("%s must contain one token, in at most %d bytes", c.tokenFile, tokenFileMax)
	}
	c.token = token
	return nil
}

// currentToken returns the latest token, or "" if there is none.
func (c *credentials) currentToken(maxAge time.Duration) string {
	if c == nil {
		return ""
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.tokenFile != "" && time.Since(c.tokenRead) >= maxAge {
		c.tokenRead = time.Now()
		_ = c.loadToken() // An unusable file is being replaced.
	}
	return c.token
}

func (c *credentials) names() []string {
	stems := []string{"client", "node", "tls"}
	if c.token != "" {
		stems = stems[:2] // A Kubernetes secret may be mounted only for its ca.crt.
	}
	for _, stem := range stems {
		for _, suffix := range []string{".crt", ".key"} {
			if _, err := os.Stat(filepath.Join(c.dir, stem+suffix)); !errors.Is(err, fs.ErrNotExist) {
				return []string{"ca.crt", stem + ".crt", stem + ".key"}
			}
		}
	}
	return []string{"ca.crt"}
}

// load changes nothing unless the files are new, complete and valid.
func (c *credentials) load() *Error {
	var files [][]byte
	names := c.names()
	for _, name := range names {
		content, err := os.ReadFile(filepath.Join(c.dir, name))
		if err != nil {
			return wrap(ErrInvalidArgument, err)
		}
		files = append(files, content)
	}
	if len(files) < len(c.files) || c.config != nil && bytes.Equal(bytes.Join(files, nil), bytes.Join(c.files, nil)) {
		return nil
	}
	config := &tls.Config{RootCAs: x509.NewCertPool(), ServerName: nodeName, NextProtos: []string{"h2"}, MinVersion: tls.VersionTLS12}
	if !config.RootCAs.AppendCertsFromPEM(files[0]) {
		return invalid("%s does not contain a valid PEM certificate", filepath.Join(c.dir, "ca.crt"))
	}
	inDate := true
	if len(files) > 1 {
		pair, err := tls.X509KeyPair(files[1], files[2])
		if err != nil {
			return invalid("%s and %s are not a certificate and its unencrypted key in PEM format: %v", filepath.Join(c.dir, names[1]), names[2], err)
		}
		if leaf, err := x509.ParseCertificate(pair.Certificate[0]); err == nil {
			inDate = time.Now().After(leaf.NotBefore) && time.Now().Before(leaf.NotAfter)
		}
		// By default, Go would silently omit a certificate whose CA the node does not list.
		config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &pair, nil }
	}
	if inDate || !c.inDate {
		c.files, c.config, c.inDate = files, config, inDate
	}
	return nil
}

// current returns the latest valid configuration, or nil for plaintext. It is the same pointer
// until the files change.
func (c *credentials) current(maxAge time.Duration) *tls.Config {
	if c == nil {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Since(c.checked) >= maxAge {
		c.checked = time.Now()
		_ = c.load() // Invalid files are a rotation in progress.
	}
	return c.config
}

// SPDX-License-Identifier: Apache-2.0

// Package lightconetest starts throwaway databases for tests. Each is a node of its own, so tests
// can run in parallel. The node is $LIGHTCONED, or else lightconed from the PATH.
package lightconetest

import (
	"bufio"
	"context"
	"os"
	"os/exec"
	"regexp"
	"syscall"
	"testing"

	"lightcone"
)

// The shell cleans up at the end of its input, which also comes if the test process is killed.
const supervisor = `exec 2>&1; data=$(mktemp -d "${TMPDIR:-/tmp}/lightcone-test-XXXXXX") || exit
"$0" dev --data "$data" --rpc 127.0.0.1:0 --http 127.0.0.1:0 &
exec >/dev/null 2>&1; read -r _; kill -KILL $!; wait; rm -rf "$data"`

var listening = regexp.MustCompile(`daemon\.rpc\.listening address=(\S+)`)

// Open returns a connection to an empty keyspace. It is closed and deleted when the test ends.
func Open(t testing.TB, options ...lightcone.Option) *lightcone.DB {
	t.Helper()
	db, err := lightcone.Open(URL(t), options...)
	must(t, err)
	t.Cleanup(func() { _ = db.Close() })
	return db
}

// URL returns the URL of an empty keyspace. It is deleted when the test ends.
func URL(t testing.TB) string {
	t.Helper()
	url := "lightcone://" + start(t) + "/test?tls=off"                            // whatever $LIGHTCONE_CERTS says
	db, err := lightcone.Open(url, lightcone.WithLogger(func(string, ...any) {})) // It would warn about having one node.
	must(t, err)
	defer db.Close()
	_, err = db.CreateKeyspace(context.Background(), lightcone.KeyspaceOptions{})
	must(t, err)
	return url
}

func start(t testing.TB) (address string) {
	t.Helper()
	name := os.Getenv("LIGHTCONED")
	if name == "" {
		name = "lightconed"
	}
	program, err := exec.LookPath(name)
	if err != nil {
		t.Fatalf("lightconetest: %v; install Lightcone's Debian package or tarball (docs/how-to/install.md), "+
			"and put lightconed on the PATH or set LIGHTCONED to its path", err)
	}
	shell := exec.Command("/bin/sh", "-c", supervisor, program)
	shell.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	input, err := shell.StdinPipe()
	must(t, err)
	output, err := shell.StdoutPipe()
	must(t, err)
	must(t, shell.Start())
	t.Cleanup(func() {
		_ = input.Close()
		_ = shell.Wait()
	})
	text := ""
	for lines := bufio.NewScanner(output); lines.Scan(); text += "\n" + lines.Text() {
		if match := listening.FindStringSubmatch(lines.Text()); match != nil {
			return match[1]
		}
	}
	t.Fatalf("lightconetest: %s did not start:%s", program, text)
	return ""
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatalf("lightconetest: %v", err)
	}
}

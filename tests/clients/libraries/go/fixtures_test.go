// SPDX-License-Identifier: Apache-2.0

// Package idioms tests what the conformance suite cannot see of the Go client. go_test.py runs it.
package idioms

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"reflect"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"lightcone"
)

const patience = 2 * time.Minute

var (
	ctx       = context.Background()
	node      = os.Getenv("NODE")
	keyspaces atomic.Int32
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func equal(t *testing.T, got, want any) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Fatalf("got %#v, want %#v", got, want)
	}
}

func failure[T any](_ T, err error) error { return err }

func fails(t *testing.T, err, want error, text string) {
	t.Helper()
	if !errors.Is(err, want) || !strings.Contains(err.Error(), text) {
		t.Fatalf("got %v, want %v with %q", err, want, text)
	}
}

func eventually(t *testing.T, what string, holds func() bool) {
	t.Helper()
	for end := time.Now().Add(patience); !holds(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("timed out waiting for %s", what)
		}
	}
}

func keyspace() string { return fmt.Sprintf("go%d-%d", os.Getpid(), keyspaces.Load()) }

// open connects to the latest keyspace. When the test ends, no goroutine of the client may be left.
func open(t *testing.T, addresses string, options ...lightcone.Option) *lightcone.DB {
	url := fmt.Sprintf("lightcone://%s/%s", addresses, keyspace())
	db := must(lightcone.Open(url, append([]lightcone.Option{lightcone.WithTimeout(patience)}, options...)...))
	t.Cleanup(func() { equal(t, db.Close(), nil) })
	return db
}

// fresh creates a keyspace with the topic "jobs".
func fresh(t *testing.T, options ...lightcone.Option) *lightcone.DB {
	t.Cleanup(func() {
		eventually(t, "the client's goroutines to end", func() bool {
			return !strings.Contains(stacks(), "\nlightcone.") && !strings.Contains(stacks(), "google.golang.org/grpc")
		})
	})
	keyspaces.Add(1)
	db := open(t, node, options...)
	must(db.CreateKeyspace(ctx, lightcone.KeyspaceOptions{}))
	must(db.CreateTopic(ctx, "jobs", lightcone.TopicOptions{}))
	return db
}

func stacks() string {
	buffer := make([]byte, 1<<20)
	return string(buffer[:runtime.Stack(buffer, true)])
}

func keysOf(db *lightcone.DB) (keys []string) {
	for _, row := range must(db.Scan(ctx, lightcone.Range{}).All()) {
		keys = append(keys, row.Key)
	}
	return keys
}

// tunnel forwards to the node, and can swallow its responses.
type tunnel struct {
	address  string
	mute     atomic.Bool
	refusals atomic.Int64 // connections to close at once
}

func newTunnel(t *testing.T) *tunnel {
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	t.Cleanup(func() { listener.Close() })
	tun := &tunnel{address: listener.Addr().String()}
	go func() {
		for client, err := listener.Accept(); err == nil; client, err = listener.Accept() {
			if tun.refusals.Add(-1) >= 0 {
				client.Close()
				continue
			}
			client, server := client, must(net.Dial("tcp", node))
			go func() { io.Copy(server, client); server.Close() }()
			go func() { io.Copy(muted{client, tun}, server); client.Close() }()
		}
	}()
	return tun
}

type muted struct {
	io.Writer
	tunnel *tunnel
}

func (m muted) Write(p []byte) (int, error) {
	if m.tunnel.mute.Load() {
		return len(p), nil
	}
	return m.Writer.Write(p)
}

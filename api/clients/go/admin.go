// SPDX-License-Identifier: Apache-2.0

package lightcone

import (
	"context"

	"google.golang.org/protobuf/proto"

	"lightcone/internal/pb"
)

// KeyspaceOptions configures DB.CreateKeyspace. Zero fields get the cluster's defaults. For other
// settings, use `lightcone keyspace create`.
type KeyspaceOptions struct {
	Replicas uint32
	Shards   uint32 // spread evenly over keys that are text
}

// CreateKeyspace creates the URL's keyspace, and reports whether it did. An existing one is left as
// it is.
func (db *DB) CreateKeyspace(ctx context.Context, options KeyspaceOptions) (created bool, err error) {
	request := &pb.KeyspaceCreateRequest{Name: db.keyspace, Replicas: options.Replicas, ShardCount: options.Shards, TextKeys: options.Shards > 1}
	response := new(pb.KeyspaceCreateResponse)
	created, err = db.create(ctx, "Admin/KeyspaceCreate", request, response)
	for _, warning := range response.Warnings {
		db.warn(warning)
	}
	return created, err
}

// CreateTopic creates a topic unless it exists, and reports whether it did. To configure it, use
// `lightcone outbox topics alter`.
func (db *DB) CreateTopic(ctx context.Context, topic string) (created bool, err error) {
	return db.create(ctx, "Admin/TopicCreate", &pb.TopicCreateRequest{Keyspace: db.keyspace, Name: topic}, new(pb.TopicCreateResponse))
}

func (db *DB) create(ctx context.Context, method string, request, response proto.Message) (bool, error) {
	err := db.newCall(ctx).ask(method, request, response)
	if err != nil && err.Status == ErrAlreadyExists {
		return false, nil
	}
	return err == nil, public(err)
}

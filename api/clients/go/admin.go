// SPDX-License-Identifier: Apache-2.0

package lightcone

import (
	"context"
	"time"

	"google.golang.org/protobuf/proto"

	"lightcone/internal/pb"
)

// KeyspaceOptions configures DB.CreateKeyspace. Zero fields get the cluster's defaults. For other
// settings, use `lightcone keyspace create`.
type KeyspaceOptions struct {
	Replicas uint32
	Shards   uint32 // spread evenly over keys that are text
	NoStrict bool   // serializable, but not strictly
}

// CreateKeyspace creates the URL's keyspace, and reports whether it did. An existing one is left as
// it is.
func (db *DB) CreateKeyspace(ctx context.Context, options KeyspaceOptions) (created bool, err error) {
	request := &pb.KeyspaceCreateRequest{Name: db.keyspace, Replicas: options.Replicas, ShardCount: options.Shards, TextKeys: options.Shards > 1,
		NoStrict: options.NoStrict, Strict: !options.NoStrict} // not the default on a node of release 0.5
	response := new(pb.KeyspaceCreateResponse)
	created, err = db.create(ctx, "Admin/KeyspaceCreate", request, response)
	for _, warning := range response.Warnings {
		db.warn(warning)
	}
	return created, err
}

// TopicOptions configures DB.CreateTopic. Zero fields keep their default or current setting. For other
// settings, use `lightcone outbox topics alter`.
type TopicOptions struct {
	MaxDeliveries uint32        // until a message is dead-lettered
	Visibility    time.Duration // until a crashed consumer's message is redelivered
}

// CreateTopic creates a topic unless it exists, and reports whether it did. Either way, it applies
// the options.
func (db *DB) CreateTopic(ctx context.Context, topic string, options TopicOptions) (created bool, err error) {
	alter := &pb.TopicAlterRequest{Keyspace: db.keyspace, Name: topic}
	if options.MaxDeliveries != 0 {
		alter.SetDeliveriesMax = &pb.TopicAlterRequest_DeliveriesMax{DeliveriesMax: options.MaxDeliveries}
	}
	if options.Visibility != 0 {
		ms, err := millis("Visibility", options.Visibility, 12*time.Hour)
		if err != nil {
			return false, err
		}
		alter.SetVisibilityMs = &pb.TopicAlterRequest_VisibilityMs{VisibilityMs: uint32(ms)}
	}
	created, err = db.create(ctx, "Admin/TopicCreate", &pb.TopicCreateRequest{Keyspace: db.keyspace, Name: topic}, new(pb.TopicCreateResponse))
	if err != nil || options == (TopicOptions{}) {
		return created, err
	}
	return created, public(db.newCall(ctx).ask("Admin/TopicAlter", alter, new(pb.TopicAlterResponse)))
}

func (db *DB) create(ctx context.Context, method string, request, response proto.Message) (bool, error) {
	err := db.newCall(ctx).ask(method, request, response)
	if err != nil && err.Status == ErrAlreadyExists {
		return false, nil
	}
	return err == nil, public(err)
}

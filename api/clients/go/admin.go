// SPDX-License-Identifier: Apache-2.0

package lightcone

import (
	"context"
	"time"

	"google.golang.org/protobuf/proto"

	"lightcone/internal/pb"
)

// KeyspaceOptions configures DB.CreateKeyspace. Zero fields get the cluster's defaults.
type KeyspaceOptions struct {
	Replicas   int
	Shards     int           // spread evenly over keys that are text
	BinaryKeys bool          // spreads Shards over all byte values instead
	Splits     []string      // ascending split keys, instead of Shards; use them for tuple keys
	TTL        time.Duration // the default TTL of puts
}

// TopicOptions configures DB.CreateTopic. Zero fields keep their default or current setting.
type TopicOptions struct {
	MaxDeliveries int           // until a message is dead-lettered
	MaxRejections int           // until a message is dead-lettered
	Visibility    time.Duration // until a crashed consumer's message is redelivered
	MaxBytes      uint64        // of the backlog, per shard
}

func firstError(errs ...*Error) *Error {
	for _, err := range errs {
		if err != nil {
			return err
		}
	}
	return nil
}

func (c *call) create(method string, request, response proto.Message) (bool, *Error) {
	err := c.ask(method, request, response)
	if err != nil && err.Status == ErrAlreadyExists {
		return false, nil
	}
	return err == nil, err
}

// CreateKeyspace creates the URL's keyspace unless it exists, and reports whether it did. It fails
// with ErrFailedPrecondition if the keyspace exists with other Replicas or another TTL.
func (db *DB) CreateKeyspace(ctx context.Context, options KeyspaceOptions) (created bool, _ error) {
	replicas, err1 := toUint32("Replicas", options.Replicas)
	shards, err2 := toUint32("Shards", options.Shards)
	ttl, err3 := optionalMillis("the TTL", options.TTL, ttlMax)
	if err := firstError(err1, err2, err3); err != nil {
		return false, err
	}
	c, response := db.newCall(ctx), new(pb.KeyspaceCreateResponse)
	created, err := c.create("Admin/KeyspaceCreate", &pb.KeyspaceCreateRequest{Name: db.keyspace, Replicas: replicas, ShardCount: shards,
		TextKeys: shards > 1 && !options.BinaryKeys, Splits: toBytes(options.Splits), TtlMs: ttl}, response)
	for _, warning := range response.Warnings {
		db.warn(warning)
	}
	if created || err != nil || replicas == 0 && ttl == 0 {
		return created, public(err)
	}
	list := new(pb.KeyspaceListResponse)
	err = c.ask("Admin/KeyspaceList", new(pb.KeyspaceListRequest), list)
	for _, k := range list.Keyspaces {
		if k.Policy.GetVoters() != 0 {
			k.Replicas = k.Policy.Voters
		}
		if k.Name == db.keyspace && (replicas != 0 && replicas != k.Replicas || ttl != 0 && ttl != k.TtlMs) {
			err = errorf(ErrFailedPrecondition, "keyspace %q exists with %d replicas and a TTL of %v; see `lightcone keyspace alter`",
				k.Name, k.Replicas, time.Duration(k.TtlMs)*time.Millisecond)
		}
	}
	return false, public(err)
}

// CreateTopic creates a topic unless it exists, and reports whether it did. Either way, it applies
// the options.
func (db *DB) CreateTopic(ctx context.Context, topic string, options TopicOptions) (created bool, _ error) {
	deliveries, err1 := toUint32("MaxDeliveries", options.MaxDeliveries)
	rejections, err2 := toUint32("MaxRejections", options.MaxRejections)
	visibility, err3 := optionalMillis("Visibility", options.Visibility, 12*time.Hour)
	if err := firstError(err1, err2, err3); err != nil {
		return false, err
	}
	c := db.newCall(ctx)
	created, err := c.create("Admin/TopicCreate", &pb.TopicCreateRequest{Keyspace: db.keyspace, Name: topic}, new(pb.TopicCreateResponse))
	if err != nil || options == (TopicOptions{}) {
		return created, public(err)
	}
	alter := &pb.TopicAlterRequest{Keyspace: db.keyspace, Name: topic}
	if deliveries != 0 {
		alter.SetDeliveriesMax = &pb.TopicAlterRequest_DeliveriesMax{DeliveriesMax: deliveries}
	}
	if rejections != 0 {
		alter.SetRefusalsMax = &pb.TopicAlterRequest_RefusalsMax{RefusalsMax: rejections}
	}
	if visibility != 0 {
		alter.SetVisibilityMs = &pb.TopicAlterRequest_VisibilityMs{VisibilityMs: uint32(visibility)}
	}
	if options.MaxBytes != 0 {
		alter.SetBytesMax = &pb.TopicAlterRequest_BytesMax{BytesMax: options.MaxBytes}
	}
	return created, public(c.ask("Admin/TopicAlter", alter, new(pb.TopicAlterResponse)))
}

// DeleteTopic deletes a topic if it exists, and reports whether it did. Without force, it fails if
// the topic has messages or dead letters.
func (db *DB) DeleteTopic(ctx context.Context, topic string, force bool) (deleted bool, _ error) {
	err := db.newCall(ctx).ask("Admin/TopicDelete", &pb.TopicDeleteRequest{Keyspace: db.keyspace, Name: topic, Force: force}, new(pb.TopicDeleteResponse))
	if err != nil && err.Status == ErrNotFound && err.Reason != "NO_SUCH_KEYSPACE" {
		return false, nil
	}
	return err == nil, public(err)
}

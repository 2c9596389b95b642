//go:build go1.21

package main

// Remembers which line has sent each message to applyCh.

import (
	"reflect"

	"6.5840/shardlab/link"
	"shardlab/guest/probe"
)

type subject struct {
	isSnapshot bool
	index      int64
}

func subjectOf(message reflect.Value) subject {
	if isSnapshot := reflect.Indirect(message).FieldByName("SnapshotValid"); isSnapshot.IsValid() && isSnapshot.Bool() {
		return subject{true, fieldOf(message, "SnapshotIndex").Int()}
	}
	return subject{false, fieldOf(message, "CommandIndex", "Index").Int()}
}

// fieldOf returns the first of these fields that exists. Later names are those of older skeletons.
func fieldOf(message reflect.Value, names ...string) (field reflect.Value) {
	for _, name := range names {
		if field = reflect.Indirect(message).FieldByName(name); field.IsValid() {
			return field
		}
	}
	link.Fail("has an `ApplyMsg` without the skeleton's field `%s`", names[0])
	return field
}

var sendingSites = map[subject]probe.Site{}

func followSenders(message reflect.Type) {
	probe.FollowSends(reflect.Zero(reflect.PointerTo(message)).Interface(), func(sent any, site probe.Site) {
		if value := reflect.Indirect(reflect.ValueOf(sent)); value.IsValid() {
			about := subjectOf(value)
			probe.Alone(func() { sendingSites[about] = site })
		}
	})
}

func takeSender(about subject) (site probe.Site) {
	probe.Alone(func() {
		site = sendingSites[about]
		delete(sendingSites, about)
	})
	return site
}

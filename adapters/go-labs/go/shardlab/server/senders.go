//go:build go1.21

package main

// Remembers which line has sent each message to applyCh.

import (
	"reflect"

	"shardlab/guest/probe"
)

type subject struct {
	isSnapshot bool
	index      int64
}

func subjectOf(message reflect.Value) subject {
	field := reflect.Indirect(message).FieldByName
	if isSnapshot := field("SnapshotValid"); isSnapshot.IsValid() && isSnapshot.Bool() {
		return subject{true, field("SnapshotIndex").Int()}
	}
	return subject{false, field("CommandIndex").Int()}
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

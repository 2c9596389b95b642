//go:build !async

// What is particular to the versions before 3.6. async.go has the same names for later ones.

package main

import "go.etcd.io/etcd/raft"

// A leader counts its own entries before they are durable. A commit index is therefore valid only
// once the application has stored its Ready.
const countsUnstableEntries = true

func configure(*raft.Config) {}

func snapshotOf(it message) snapshot {
	return it.Snapshot
}

func (s *server) handleReady(ready raft.Ready) {
	s.handleInOrder(ready)
}

// stepDownIfRemoved replaces StepDownOnRemoval: the application restarts the library.
func (s *server) stepDownIfRemoved() {
	if s.leads() && !membersOf(s.store.members).hasVoter(me) {
		s.open()
	}
}

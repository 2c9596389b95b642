// Takes each Ready from the library, and handles it as the library's README describes.

package main

import "go.etcd.io/etcd/raft"

// advanceSoon lets the frames that already wait join the next Ready.
func (s *server) advanceSoon() {
	if s.isBusy {
		return
	}
	if !s.library.HasReady() {
		s.stepDownIfRemoved()
	} else if s.inputs++; s.inputs >= inputsPerReady {
		s.advance()
	} else if s.inputs == 1 {
		after(0, s.advance)
	}
}

func (s *server) advance() {
	for s.inputs = 0; !s.isBusy && s.library.HasReady(); {
		s.handleReady(s.library.Ready())
	}
}

// handleInOrder stores, sends, applies, and then calls Advance.
func (s *server) handleInOrder(ready raft.Ready) {
	s.isBusy = true
	s.noteReads(ready.ReadStates)
	send := func() {
		for _, it := range ready.Messages {
			s.send(it)
		}
		ready.Messages = nil
	}
	// A leader writes while its followers do (thesis 10.2.1).
	if !countsUnstableEntries && s.leads() && s.store.term == s.watcher.term {
		send()
	}
	stored := func() {
		send()
		s.applyLater(ready.CommittedEntries, func() {
			s.library.Advance(ready)
			s.isBusy = false
			s.watcher.report()
		})
	}
	s.write(&write{state: ready.HardState, snapshot: ready.Snapshot, entries: ready.Entries,
		needsSync: ready.MustSync || !raft.IsEmptySnap(ready.Snapshot), done: stored})
}

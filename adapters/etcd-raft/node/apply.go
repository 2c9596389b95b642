// Passes committed entries and snapshots to the service, whose state is in the adapter.

package main

import (
	"math/rand"
	"shardlab/guest"
)

// A batch has committed entries that wait for the service.
type batch struct {
	entries []entry
	done    func()
}

func (s *server) applyLater(entries []entry, done func()) {
	s.batches = append(s.batches, batch{entries, done})
	if applyDelayNanos == 0 || len(entries) == 0 {
		s.applyAll()
	} else if len(s.batches) == 1 {
		after(rand.Uint64()%applyDelayNanos, s.applyAll)
	}
}

func (s *server) applyAll() {
	for len(s.batches) > 0 {
		it := s.batches[0]
		s.batches = s.batches[1:]
		for _, entry := range it.entries {
			s.apply(entry)
		}
		it.done()
	}
	s.answerReads()
}

func (s *server) apply(it entry) {
	if guardsChanges && get(it.Index) <= s.watcher.base {
		return
	}
	s.applied = get(it.Index)
	s.watcher.tellEntry(frameApply, it)
	if change := changeOf(it); change != nil {
		s.store.members = s.library.ApplyConfChange(change)
		s.watcher.reportMembers()
		s.watcher.report()
		// A new member ignores a snapshot that does not name it.
		if s.covered > 0 {
			after(0, s.takeSnapshot)
		}
	}
}

func (s *server) restore(it snapshot) {
	s.applyAll()
	s.applied, s.store.members = get(it.Metadata.Index), address(it.Metadata.ConfState)
	s.covered = s.applied
	guest.Send(frameRestore, it.Data, s.applied)
	s.watcher.reportMembers()
	s.answerReads()
}

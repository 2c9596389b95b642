//go:build go1.21

// Package tester replaces what a Raft uses of the course's tester.
package tester

import (
	"sync"

	"6.5840/shardlab/link"
	"shardlab/guest"
)

// Persister has the methods of all years. Each save is atomic, and durable when it returns.
type Persister struct {
	mu sync.Mutex
	// The state of Raft, and then the snapshot.
	content []byte
	split   int
	isDisk  bool
}

// OnDisk is for the adapter. All other persisters are only in memory.
func OnDisk(content []byte, split int) *Persister {
	return &Persister{content: content, split: split, isDisk: true}
}

func MakePersister() *Persister { return &Persister{} }

func (p *Persister) Copy() *Persister {
	p.mu.Lock()
	defer p.mu.Unlock()
	return &Persister{content: append([]byte{}, p.content...), split: p.split}
}

func (p *Persister) ReadRaftState() []byte {
	copied := p.Copy()
	return copied.content[:copied.split]
}

func (p *Persister) ReadSnapshot() []byte {
	p.mu.Lock()
	defer p.mu.Unlock()
	return append([]byte{}, p.content[p.split:]...)
}

func (p *Persister) RaftStateSize() int { return p.split }

func (p *Persister) SnapshotSize() int { return len(p.content) - p.split }

func (p *Persister) Save(state []byte, snapshot []byte) {
	p.replace(state, func() []byte { return snapshot })
}

func (p *Persister) SaveStateAndSnapshot(state []byte, snapshot []byte) { p.Save(state, snapshot) }

func (p *Persister) SaveRaftState(state []byte) {
	p.replace(state, func() []byte { return append([]byte{}, p.content[p.split:]...) })
}

func (p *Persister) replace(state []byte, snapshot func() []byte) {
	link.Yield("before it executes", "Save")
	p.mu.Lock()
	defer p.mu.Unlock()
	kept := snapshot()
	p.content, p.split = append(append(p.content[:0], state...), kept...), len(state)
	if p.isDisk {
		guest.Send(link.Save, p.content, uint64(p.split))
	}
}

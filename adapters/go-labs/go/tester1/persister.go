//go:build go1.21

// Package tester replaces what a Raft uses of the course's tester.
package tester

import (
	"6.5840/shardlab/link"
	"shardlab/guest"
)

// Persister has the methods of all years. Each save is atomic, and durable when it returns.
type Persister struct {
	// The state of Raft, and then the snapshot.
	content []byte
	split   int
	isDisk  bool
}

// OnDisk is for the adapter. All other persisters are only in memory.
func OnDisk(content []byte, split int) *Persister { return &Persister{content, split, true} }

func MakePersister() *Persister { return &Persister{} }

func (p *Persister) Copy() *Persister { return &Persister{p.content, p.split, false} }

func (p *Persister) ReadRaftState() []byte { return append([]byte{}, p.content[:p.split]...) }

func (p *Persister) ReadSnapshot() []byte { return append([]byte{}, p.content[p.split:]...) }

func (p *Persister) RaftStateSize() int { return p.split }

func (p *Persister) SnapshotSize() int { return len(p.content) - p.split }

func (p *Persister) Save(state []byte, snapshot []byte) {
	link.Yield()
	p.replace(state, snapshot)
}

func (p *Persister) SaveStateAndSnapshot(state []byte, snapshot []byte) { p.Save(state, snapshot) }

func (p *Persister) SaveRaftState(state []byte) {
	link.Yield()
	p.replace(state, p.content[p.split:])
}

func (p *Persister) replace(state []byte, snapshot []byte) {
	content := make([]byte, 0, len(state)+len(snapshot))
	p.content, p.split = append(append(content, state...), snapshot...), len(state)
	if p.isDisk {
		guest.Send(link.Save, p.content, uint64(p.split))
	}
}

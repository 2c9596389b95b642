//go:build go1.21

// Package tester replaces what solutions use of the course's tester.
package tester

// Until 2024, this file is a part of the package of Raft, whose code may read the fields. So they
// have the course's names, and no other name here may collide with one of a student.

import "sync"

// Persister has the methods of all years. Each save is atomic, and durable when it returns.
type Persister struct {
	mu        shardlabMutex
	raftstate []byte
	snapshot  []byte
	// Nil for a persister that is only in memory.
	disk ShardlabDisk
}

// A method that a student has added writes the fields under this lock. That is a save too.
type shardlabMutex struct {
	inner sync.Mutex
	owner *Persister
	// The fields at the last save.
	state, snapshot []byte
}

func (m *shardlabMutex) Lock() { m.inner.Lock() }

func (m *shardlabMutex) Unlock() {
	isSame := func(one, other []byte) bool { return len(one) == len(other) && (len(one) == 0 || &one[0] == &other[0]) }
	if p := m.owner; p != nil && !(isSame(p.raftstate, m.state) && isSame(p.snapshot, m.snapshot)) {
		m.state, m.snapshot = p.raftstate, p.snapshot
		p.disk.Save(p.raftstate, p.snapshot)
	}
	m.inner.Unlock()
}

// ShardlabDisk is for the adapter, as is ShardlabPersister.
type ShardlabDisk interface {
	BeforeSave(state []byte)
	Save(state, snapshot []byte)
}

func ShardlabPersister(state, snapshot []byte, disk ShardlabDisk) *Persister {
	p := &Persister{raftstate: state, snapshot: snapshot, disk: disk}
	p.mu.owner, p.mu.state, p.mu.snapshot = p, state, snapshot
	return p
}

func MakePersister() *Persister { return &Persister{} }

func (p *Persister) Copy() *Persister {
	p.mu.Lock()
	defer p.mu.Unlock()
	return &Persister{raftstate: p.raftstate, snapshot: p.snapshot}
}

func (p *Persister) ReadRaftState() []byte { return append([]byte{}, p.Copy().raftstate...) }

func (p *Persister) ReadSnapshot() []byte { return append([]byte{}, p.Copy().snapshot...) }

func (p *Persister) RaftStateSize() int { return len(p.Copy().raftstate) }

func (p *Persister) SnapshotSize() int { return len(p.Copy().snapshot) }

func (p *Persister) Save(state []byte, snapshot []byte) { p.shardlabSave(state, snapshot, true) }

func (p *Persister) SaveStateAndSnapshot(state []byte, snapshot []byte) {
	p.shardlabSave(state, snapshot, true)
}

func (p *Persister) SaveRaftState(state []byte) { p.shardlabSave(state, nil, false) }

func (p *Persister) shardlabSave(state, snapshot []byte, replacesSnapshot bool) {
	if p.disk != nil {
		p.disk.BeforeSave(state)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.raftstate = append([]byte{}, state...)
	// Most saves repeat the snapshot, which can be large.
	if replacesSnapshot && string(snapshot) != string(p.snapshot) {
		p.snapshot = append([]byte{}, snapshot...)
	}
	if p.disk != nil {
		p.mu.state, p.mu.snapshot = p.raftstate, p.snapshot
		p.disk.Save(p.raftstate, p.snapshot)
	}
}

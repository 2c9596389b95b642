package controls

import (
	"testing"

	"go.etcd.io/etcd/clientv3"
	"go.etcd.io/etcd/lease"
	"go.etcd.io/etcd/pkg/traceutil"
)

func TestCompactionDropsDelete(t *testing.T) {
	m := newMember(t)
	m.put()
	deletion := must(m.Delete(m.ctx, "key")).Header.Revision
	must(m.Compact(m.ctx, deletion, clientv3.WithCompactPhysical()))
	m.put()
	expect(t, "the first event", nextEvent(m.watch(deletion)), deletion+1)
}

func TestProgressOvertakesEvents(t *testing.T) {
	m := newMember(t)
	revision := m.put()
	// The server sends old events every 100 ms, so they are sometimes first.
	for attempt := 0; attempt < 50; attempt++ {
		watch := m.watch(revision)
		check(m.RequestProgress(m.ctx))
		if reply := <-watch; reply.IsProgressNotify() {
			expect(t, "the progress", reply.Header.Revision, revision)
			expect(t, "the event after it", nextEvent(watch), revision)
			return
		}
	}
	t.Fatal("the event is always first")
}

func TestResumeRepeatsRevision(t *testing.T) {
	m := newMember(t)
	watch := m.watch(2)
	m.put()
	expect(t, "the first event", nextEvent(watch), 2)
	check(m.RequestProgress(m.ctx))
	expect(t, "the progress", (<-watch).Header.Revision, 2)
	m.stop()
	m.start()
	must(m.Get(m.ctx, "key"))
	m.put()
	expect(t, "the second event", nextEvent(watch), 2)
}

func TestProgressRewindsWatch(t *testing.T) {
	m := newMember(t)
	watch := m.watch(100)
	check(m.RequestProgress(m.ctx))
	expect(t, "the progress", (<-watch).Header.Revision, 1)
	m.put()
	m.stop()
	m.start()
	expect(t, "the first event", nextEvent(watch), 2)
}

func TestSlowWatchMissesCompaction(t *testing.T) {
	store, _ := newStore(t)
	put := func() int64 { return store.Put([]byte("key"), []byte("value"), lease.NoLease) }
	first := put()
	<-must(store.Compact(traceutil.TODO(), put()))
	slow, other := store.NewWatchStream(), store.NewWatchStream()
	defer slow.Close()
	defer other.Close()
	idle := must(slow.Watch(0, []byte("idle"), nil, 0))
	for len(slow.Chan()) < cap(slow.Chan()) {
		slow.RequestProgress(idle)
	}
	must(slow.Watch(0, []byte("key"), nil, first))
	// When this watch gets its event, the store has looked at the one above too.
	must(other.Watch(0, []byte("key"), nil, first+1))
	<-other.Chan()
	for i := 0; i < cap(slow.Chan()); i++ {
		<-slow.Chan()
	}
	put()
	reply := <-slow.Chan()
	expect(t, "the reported compaction", reply.CompactRevision, 0)
	expect(t, "the gap", reply.Events[0].Kv.ModRevision > first, true)
}

package controls

import (
	"testing"

	"go.etcd.io/etcd/clientv3"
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

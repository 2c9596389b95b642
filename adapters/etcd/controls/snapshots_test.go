package controls

import (
	"path/filepath"
	"testing"
	"time"

	"go.etcd.io/etcd/lease"
	"go.etcd.io/etcd/mvcc"
	"go.etcd.io/etcd/mvcc/backend"
	"go.uber.org/zap"
)

func newStore(t *testing.T) (mvcc.ConsistentWatchableKV, backend.Backend) {
	db := backend.NewDefaultBackend(filepath.Join(t.TempDir(), "db"))
	store := mvcc.New(zap.NewNop(), db, &lease.FakeLessor{}, nil, nil, mvcc.StoreConfig{})
	t.Cleanup(func() {
		store.Close()
		db.Close()
	})
	return store, db
}

func TestSnapshotRewindsWatch(t *testing.T) {
	store, db := newStore(t)
	stream := store.NewWatchStream()
	defer stream.Close()
	must(stream.Watch(0, []byte("key"), nil, 0))
	revision := store.Put([]byte("key"), []byte("value"), lease.NoLease)
	expect(t, "the first event", (<-stream.Chan()).Events[0].Kv.ModRevision, revision)

	// A member calls this with the database that its leader has sent.
	check(store.Restore(db))
	select {
	case reply := <-stream.Chan():
		expect(t, "the second event", reply.Events[0].Kv.ModRevision, revision)
	case <-time.After(time.Minute):
		t.Fatal("no event is repeated")
	}
}

package controls

import (
	"testing"

	"go.etcd.io/etcd/clientv3"
	"go.etcd.io/etcd/etcdserver/api/v3rpc/rpctypes"
)

func TestRefusedTxnDiverges(t *testing.T) {
	members := newCluster(t, 2)
	m := members[0]
	first := m.put()
	must(m.Compact(m.ctx, m.put()))
	read := clientv3.OpGet("key", clientv3.WithRev(first))
	_, err := m.Txn(m.ctx).Then(read, clientv3.OpPut("new", "value")).Commit()
	expect(t, "the refusal", err == rpctypes.ErrCompacted, true)
	expect(t, "the count at the member that refused", must(m.Get(m.ctx, "new")).Count, 0)
	expect(t, "the count at its peer", must(members[1].Get(m.ctx, "new")).Count, 1)
}

package client

import (
	"context"
	"testing"

	clientv3 "go.etcd.io/etcd/clientv3"
	"go.etcd.io/etcd/etcdserver/api/v3rpc/rpctypes"
	pb "go.etcd.io/etcd/etcdserver/etcdserverpb"
)

// A refusingCluster answers every MemberAdd with an error. It lists s2 as its only member until a
// read makes it current, and then the host.
type refusingCluster struct {
	clientv3.Cluster
	clientv3.KV
	host    string
	refusal error
	current bool
}

func (c *refusingCluster) Get(context.Context, string, ...clientv3.OpOption) (*clientv3.GetResponse, error) {
	c.current = true
	return &clientv3.GetResponse{Header: &pb.ResponseHeader{Revision: history.newest()}}, nil
}

func (c *refusingCluster) MemberList(context.Context) (*clientv3.MemberListResponse, error) {
	host := "s2"
	if c.current {
		host = c.host
	}
	return &clientv3.MemberListResponse{Members: []*pb.Member{{PeerURLs: []string{peerURL(host)}}}}, nil
}

func (c *refusingCluster) MemberAdd(context.Context, []string) (*clientv3.MemberAddResponse, error) {
	return nil, c.refusal
}

func TestAddMemberSucceedsOnlyIfAnEarlierAttemptHas(t *testing.T) {
	for _, it := range []struct {
		listed          string
		refusal, wanted error
	}{
		{"s2", rpctypes.ErrPeerURLExist, nil},
		{"s2", rpctypes.ErrMemberNotEnoughStarted, nil},
		{"s3", rpctypes.ErrMemberNotEnoughStarted, rpctypes.ErrMemberNotEnoughStarted},
		{"s3", rpctypes.ErrTimeout, rpctypes.ErrTimeout},
	} {
		cluster := &refusingCluster{host: it.listed, refusal: it.refusal}
		c := &Client{etcd: &clientv3.Client{Cluster: cluster, KV: cluster}, hosts: []string{"s1"}}
		pinned.Store("s1", c)
		if _, err := c.AddMember(context.Background(), "s2", ""); err != it.wanted {
			t.Errorf("with %s listed, %q gives %v, not %v", it.listed, it.refusal, err, it.wanted)
		}
	}
	pinned.Delete("s1")
}

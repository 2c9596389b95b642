package client

// The steps of procedures. Each gets the host of the member in question, and may be called again.

import (
	"context"
	"errors"
	"fmt"

	"go.etcd.io/etcd/etcdserver/api/v3rpc/rpctypes"
)

// memberID looks for the host in the cluster's current list of members.
func (c *Client) memberID(ctx context.Context, host string) (id uint64, listed bool, err error) {
	// A member answers with its own list, which is current after a linearizable read.
	if _, _, err := c.Get(ctx, "k0"); err != nil {
		return 0, false, err
	}
	list, err := c.etcd.MemberList(ctx)
	if err != nil {
		return 0, false, err
	}
	for _, it := range list.Members {
		if it.PeerURLs[0] == peerURL(host) {
			return it.ID, true, nil
		}
	}
	return 0, false, nil
}

func peerURL(host string) string { return "http://" + host + ":2380" }

func (c *Client) RemoveMember(ctx context.Context, host, _ string) (string, error) {
	other, err := member(c.hosts[0], c.hosts)
	if err != nil {
		return "", err
	}
	id, listed, err := other.memberID(ctx, host)
	if err != nil {
		return "", err
	}
	if !listed {
		return "removed already", nil
	}
	_, err = other.etcd.MemberRemove(ctx, id)
	return fmt.Sprintf("removed %x", id), err
}

func (c *Client) AddMember(ctx context.Context, host, _ string) (string, error) {
	other, err := member(c.hosts[0], c.hosts)
	if err == nil {
		_, err = other.etcd.MemberAdd(ctx, []string{peerURL(host)})
	}
	if errors.Is(err, rpctypes.ErrPeerURLExist) {
		return "added already", nil
	}
	// An attempt that timed out may have added the member. etcd then counts it as not started, and
	// refuses the next attempt before it compares the URLs.
	if errors.Is(err, rpctypes.ErrMemberNotEnoughStarted) {
		if _, listed, _ := other.memberID(ctx, host); listed {
			return "added already", nil
		}
	}
	return "added", err
}

// AwaitMember succeeds when the member serves a linearizable read.
func (c *Client) AwaitMember(ctx context.Context, host, _ string) (string, error) {
	only, err := member(host, c.hosts)
	if err == nil {
		_, _, err = only.Get(ctx, "k0")
	}
	return "it serves", err
}

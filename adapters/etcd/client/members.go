package client

// The steps of procedures. Each gets the host of the member in question, and may be called again.

import (
	"context"
	"errors"
	"fmt"

	"go.etcd.io/etcd/etcdserver/api/v3rpc/rpctypes"
)

func peerURL(host string) string { return "http://" + host + ":2380" }

func (c *Client) RemoveMember(ctx context.Context, host, _ string) (string, error) {
	// A member answers with its own list, which is current after a linearizable read.
	other, err := member(c.hosts[0], c.hosts)
	if err == nil {
		_, _, err = other.Get(ctx, "k0")
	}
	if err != nil {
		return "", err
	}
	list, err := other.etcd.MemberList(ctx)
	if err != nil {
		return "", err
	}
	for _, it := range list.Members {
		if it.PeerURLs[0] == peerURL(host) {
			_, err := other.etcd.MemberRemove(ctx, it.ID)
			return fmt.Sprintf("removed %x", it.ID), err
		}
	}
	return "removed already", nil
}

func (c *Client) AddMember(ctx context.Context, host, _ string) (string, error) {
	other, err := member(c.hosts[0], c.hosts)
	if err == nil {
		_, err = other.etcd.MemberAdd(ctx, []string{peerURL(host)})
	}
	if errors.Is(err, rpctypes.ErrPeerURLExist) {
		return "added already", nil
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

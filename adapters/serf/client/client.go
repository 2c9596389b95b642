// Package client changes the tags of Serf's members, and checks that gossip spreads them.
package client

import (
	"context"
	"fmt"
	"sort"
	"time"

	serf "github.com/hashicorp/serf/client"
)

const tag = "value"

// For each value, the member on which a client has tried to set it.
var owners = map[string]string{}

// Client talks to its first host, except in Converge.
type Client struct {
	hosts []string
	fail  func(check, detail string)
}

// Connect does not dial, because each operation has its own connection.
func Connect(hosts []string, fail func(check, detail string)) (*Client, error) {
	return &Client{hosts, fail}, nil
}

func call(ctx context.Context, host string, use func(*serf.RPCClient) error) error {
	deadline, _ := ctx.Deadline()
	agent, err := serf.ClientFromConfig(&serf.Config{Addr: host + ":7373", Timeout: time.Until(deadline)})
	if err != nil {
		return err
	}
	defer agent.Close()
	return use(agent)
}

// SetTag replaces the tag of the first host.
func (c *Client) SetTag(ctx context.Context, _, value string) (string, error) {
	owners[value] = c.hosts[0]
	return "", call(ctx, c.hosts[0], func(agent *serf.RPCClient) error {
		return agent.UpdateTags(map[string]string{tag: value}, nil)
	})
}

// Members returns the live members that the first host knows, with their tags.
func (c *Client) Members(ctx context.Context, _, _ string) (string, error) {
	live, err := c.liveMembers(ctx, c.hosts[0])
	return fmt.Sprint(live), err
}

// Converge fails until each agent sees all members alive, and with the same tags as the others do.
func (c *Client) Converge(ctx context.Context, _, _ string) (agreed string, _ error) {
	for _, host := range c.hosts {
		live, err := c.liveMembers(ctx, host)
		switch view := fmt.Sprint(live); {
		case err != nil:
			return "", err
		case len(live) < len(c.hosts):
			return "", fmt.Errorf("%s sees only %s alive", host, view)
		case agreed != "" && view != agreed:
			return "", fmt.Errorf("%s sees %s, but %s sees %s", c.hosts[0], agreed, host, view)
		default:
			agreed = view
		}
	}
	return agreed, nil
}

func (c *Client) liveMembers(ctx context.Context, host string) (live []string, err error) {
	var members []serf.Member
	err = call(ctx, host, func(agent *serf.RPCClient) (err error) {
		members, err = agent.Members()
		return err
	})
	for _, member := range members {
		value, hasTag := member.Tags[tag]
		if hasTag && owners[value] != member.Name {
			c.fail("known-tags", fmt.Sprintf("%s reports the tag %q for %s", host, value, member.Name))
		}
		if member.Status == "alive" {
			live = append(live, member.Name+"="+value)
		}
	}
	sort.Strings(live)
	return live, err
}

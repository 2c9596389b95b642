// Package client has the methods of all ready workloads.
package client

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"strconv"
	"strings"
)

type Client struct {
	hosts []string
	token uint64
}

func Connect(hosts []string, _ func(check, detail string)) (*Client, error) {
	return &Client{hosts: hosts}, nil
}

func (c *Client) ask(ctx context.Context, words ...any) (string, error) {
	stream, err := new(net.Dialer).DialContext(ctx, "tcp", c.hosts[0]+":80")
	if err != nil {
		return "", err
	}
	defer stream.Close()
	deadline, _ := ctx.Deadline()
	stream.SetDeadline(deadline)
	fmt.Fprintln(stream, words...)
	reply, err := bufio.NewReader(stream).ReadString('\n')
	return strings.TrimSpace(reply), err
}

func number(reply string, err error) (uint64, error) {
	if err != nil {
		return 0, err
	}
	return strconv.ParseUint(reply, 10, 64)
}

func (c *Client) Send(ctx context.Context, key, value string) (uint64, error) {
	return number(c.ask(ctx, "append", "log/"+key, value))
}

func (c *Client) Poll(ctx context.Context, key string, from uint64) (offsets []uint64, values []string, err error) {
	reply, err := c.ask(ctx, "read", "log/"+key, from)
	values = strings.Fields(reply)
	for i := range values {
		offsets = append(offsets, from+uint64(i))
	}
	return offsets, values, err
}

func (c *Client) Add(ctx context.Context, key, value string) error {
	_, err := c.ask(ctx, "append", "set/"+key, value)
	return err
}

func (c *Client) Elements(ctx context.Context, key string) ([]string, error) {
	reply, err := c.ask(ctx, "read", "set/"+key, 0)
	return strings.Fields(reply), err
}

func (c *Client) Lock(ctx context.Context, key string) (token uint64, err error) {
	c.token, err = number(c.ask(ctx, "lock", "lock/"+key, "granted"))
	return c.token, err
}

func (c *Client) Unlock(ctx context.Context, key string) error {
	_, err := c.ask(ctx, "unlock", "lock/"+key, c.token)
	return err
}

// Inspect is a step of procedures.
func (c *Client) Inspect(ctx context.Context, server, _ string) (string, error) {
	_, err := (&Client{hosts: []string{server}}).ask(ctx, "read", "none", 0)
	return fmt.Sprint(server, " answers, and the hosts are ", len(c.hosts)), err
}

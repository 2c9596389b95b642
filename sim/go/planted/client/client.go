// Package client sends each operation to the store over a new connection.
package client

import (
	"bufio"
	"context"
	"errors"
	"net"
	"strings"
)

type Client struct{ address string }

func Connect(hosts []string, _ func(check, detail string)) (Client, error) {
	return Client{hosts[0] + ":7000"}, nil
}

func (c Client) Get(ctx context.Context, key string) (string, bool, error) {
	value, err := c.ask(ctx, "get "+key)
	return value, value != "", err
}

func (c Client) Put(ctx context.Context, key, value string) error {
	_, err := c.ask(ctx, "put "+key+" "+value)
	return err
}

func (c Client) Append(ctx context.Context, key, value string) error {
	_, err := c.ask(ctx, "append "+key+" "+value)
	return err
}

func (c Client) ask(ctx context.Context, request string) (string, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", c.address)
	if err != nil {
		return "", err
	}
	defer conn.Close()
	deadline, _ := ctx.Deadline()
	conn.SetDeadline(deadline)
	lines := bufio.NewReader(conn)
	// The server begins with a greeting.
	if _, err := lines.ReadString('\n'); err != nil {
		return "", err
	}
	if _, err := conn.Write([]byte(request + "\n")); err != nil {
		return "", err
	}
	reply, err := lines.ReadString('\n')
	if err != nil {
		return "", err
	}
	status, text, _ := strings.Cut(strings.TrimSuffix(reply, "\n"), " ")
	if status != "ok" {
		return "", errors.New(text)
	}
	return text, nil
}

// Package client has the operations with which shardlab tests the store.
package client

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
)

type Client struct{ url string }

func Connect(hosts []string, fail func(check, detail string)) (*Client, error) {
	return &Client{url: "http://" + hosts[0] + ":8080/"}, nil
}

func (c *Client) Get(ctx context.Context, key string) (value string, found bool, err error) {
	return c.send(ctx, http.MethodGet, key, "")
}

func (c *Client) Put(ctx context.Context, key, value string) error {
	_, _, err := c.send(ctx, http.MethodPut, key, value)
	return err
}

func (c *Client) send(ctx context.Context, method, key, value string) (string, bool, error) {
	request, err := http.NewRequestWithContext(ctx, method, c.url+key, strings.NewReader(value))
	if err != nil {
		return "", false, err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return "", false, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK && response.StatusCode != http.StatusNotFound {
		return "", false, errors.New(response.Status)
	}
	body, err := io.ReadAll(response.Body)
	return string(body), response.StatusCode == http.StatusOK, err
}

//go:build go1.21

package main

// The methods of the ready workloads. Each value in a result ends with a zero byte.

import (
	"context"
	"strconv"
	"strings"
)

func encoded(values ...string) string {
	var text strings.Builder
	for _, value := range values {
		text.WriteString(strings.ReplaceAll(value, "\x00", `\0`) + "\x00")
	}
	return text.String()
}

func asSend(call func(ctx context.Context, key, value string) (offset uint64, err error)) method {
	return func(ctx context.Context, r request) (string, bool, error) {
		offset, err := call(ctx, r.key, r.value)
		return encoded(strconv.FormatUint(offset, 10)), true, err
	}
}

func asPoll(call func(ctx context.Context, key string, from uint64) (offsets []uint64, values []string, err error)) method {
	return func(ctx context.Context, r request) (string, bool, error) {
		from, _ := strconv.ParseUint(r.value, 10, 64)
		offsets, values, err := call(ctx, r.key, from)
		if err != nil {
			return "", true, err
		} else if len(offsets) != len(values) {
			panic("Poll must return as many offsets as values")
		}
		var words []string
		for i, offset := range offsets {
			words = append(words, strconv.FormatUint(offset, 10), values[i])
		}
		return encoded(words...), true, nil
	}
}

var (
	asAdd    = asPut
	asUnlock = asDelete
)

func asElements(call func(ctx context.Context, key string) (elements []string, err error)) method {
	return func(ctx context.Context, r request) (string, bool, error) {
		elements, err := call(ctx, r.key)
		return encoded(elements...), true, err
	}
}

func asLock(call func(ctx context.Context, key string) (token uint64, err error)) method {
	return func(ctx context.Context, r request) (string, bool, error) {
		token, err := call(ctx, r.key)
		return encoded(strconv.FormatUint(token, 10)), true, err
	}
}

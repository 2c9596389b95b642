//go:build go1.21

package main

// The adapter replaces this file.

// The functions and types of the student's code, by names such as "kvraft.MakeClerk".
var student = map[string]any{}

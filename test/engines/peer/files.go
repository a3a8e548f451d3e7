package main

import (
	"bytes"
	"errors"
	"os"
	"runtime/debug"
)

// traceBytes lets a few requests a second make a task busy on disk.
const traceBytes = 128 << 10

func appendTraces(path string) error {
	trace := debug.Stack()
	return appendTo(path, bytes.Repeat(trace, traceBytes/len(trace)))
}

func appendTo(path string, data []byte) error {
	file, err := os.OpenFile(path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = file.Write(data)
	return errors.Join(err, file.Close())
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

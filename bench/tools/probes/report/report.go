// Package report prints the lines of a probe; see bench/support/probe.ts.
package report

import (
	"cmp"
	"fmt"
	"log"
	"os"
	"time"
)

// Source returns the topic to read.
func Source(name string) string { return cmp.Or(os.Getenv("PROBE_SOURCE"), name) }

func Value(created time.Time) []byte { return fmt.Append(nil, created.UnixMilli()) }

func Written(partition int32, value []byte, err error) {
	if err == nil {
		fmt.Println("write", partition, string(value))
	} else {
		fmt.Println("fail", partition, string(value), err)
	}
}

func Read(partition int32, value []byte) { fmt.Println("read", partition, string(value)) }

func Error(err error) { fmt.Println("error", err) }

func Must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

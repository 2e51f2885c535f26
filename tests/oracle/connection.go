// One connection to a broker.

package main

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

type conn struct {
	net.Conn
	corr int32
	dead atomic.Bool
}

var client = kmsg.NewRequestFormatter(kmsg.FormatterClientID("oracle"))

func dial(addr string) (*conn, error) {
	c, err := net.DialTimeout("tcp", addr, time.Minute)
	if err != nil {
		return nil, fmt.Errorf("no connection to %s: %w", addr, err)
	}
	return &conn{Conn: c}, nil
}

var errLayout = errors.New("the answer does not have the layout of its version")

func (c *conn) do(req kmsg.Request, version int16) (kmsg.Response, error) {
	req.SetVersion(version)
	c.corr++
	if _, err := c.Write(client.AppendRequest(nil, req, c.corr)); err != nil {
		return nil, err
	}
	if p, ok := req.(*kmsg.ProduceRequest); ok && p.Acks == 0 {
		// acks=0 has no response. The next request shows whether the broker has closed the connection.
		_, err := c.do(kmsg.NewPtrApiVersionsRequest(), 0)
		return p.ResponseKind(), err
	}
	c.SetReadDeadline(time.Now().Add(3 * time.Minute))
	var size [4]byte
	if _, err := io.ReadFull(c, size[:]); err != nil {
		return nil, err
	}
	body := make([]byte, binary.BigEndian.Uint32(size[:]))
	if _, err := io.ReadFull(c, body); err != nil {
		return nil, err
	}
	if len(body) < 4 || binary.BigEndian.Uint32(body) != uint32(c.corr) {
		return nil, errLayout
	}
	body = body[4:]
	if req.IsFlexible() && req.Key() != 18 {
		if len(body) == 0 {
			return nil, errLayout
		}
		body = body[1:]
	}
	r := req.ResponseKind()
	r.SetVersion(version)
	if err := r.ReadFrom(body); err != nil {
		return nil, errLayout
	}
	return r, nil
}

// send calls `do`, and marks the connection as dead after a failure.
func (c *conn) send(req kmsg.Request, version int16) (kmsg.Response, error) {
	r, err := c.do(req, version)
	if err != nil {
		c.dead.Store(true)
		c.Close()
	}
	return r, err
}

package rest

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"reflect"
	"strconv"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// heartbeat keeps proxies from closing a quiet stream.
const heartbeat = 15 * time.Second

// event is one server-sent event.
type event struct {
	name, id string // may be empty
	data     any
}

// follow sends a stream of answers as events. What goes wrong before the first answer is an HTTP error; later it is the event `error`.
func (c *call) follow(convert func(protoreflect.Message) ([]event, error)) error {
	if err := c.stayOpen(); err != nil {
		return err
	}
	first, next, err := c.open(c.fields)
	if err != nil {
		return err
	}
	batches := make(chan []event)
	go func() {
		defer close(batches)
		for m, err := first, error(nil); ; m, err = next() {
			var batch []event
			if err == nil {
				batch, err = convert(m)
			}
			if errors.Is(err, io.EOF) {
				batch = []event{{name: "end", data: object{}}}
			} else if err != nil {
				batch = []event{{name: "error", data: problemOf(err)}}
			}
			select {
			case batches <- batch:
			case <-c.ctx.Done():
				return
			}
			if err != nil {
				return
			}
		}
	}()
	c.Header().Set("Content-Type", mediaEvents)
	c.Header().Set("X-Accel-Buffering", "no")
	for {
		var batch []event
		select {
		case b, more := <-batches:
			if batch = b; !more {
				return nil
			}
		case <-time.After(heartbeat):
		}
		if c.send(batch) != nil {
			return nil // the client has gone, or does not read
		}
	}
}

// send writes events, or a comment if there are none.
func (c *call) send(batch []event) error {
	var out []byte
	for _, e := range batch {
		data, err := json.Marshal(e.data)
		if err != nil {
			return err
		}
		if e.name != "" {
			out = fmt.Appendf(out, "event: %s\n", e.name)
		}
		if e.id != "" {
			out = fmt.Appendf(out, "id: %s\n", e.id)
		}
		out = fmt.Appendf(out, "data: %s\n\n", data)
	}
	if len(out) == 0 {
		out = []byte(":\n\n")
	}
	return c.flush(out)
}

// events sends each of the cluster's events by itself, and resumes after Last-Event-ID.
var events = handler{
	describe: func(s *schemas, r *route, op *huma.Operation) {
		op.Responses["200"].Content = content(mediaEvents, s.out.Schema(reflect.TypeFor[cluster.Event](), true, ""))
		delete(s.out.Map(), string(r.method.Output().Name()))
	},
	serve: func(c *call) (any, error) {
		if last := c.req.Header.Get("Last-Event-ID"); last != "" {
			c.fields["after"] = last
		}
		return nil, c.follow(splitEvents)
	},
}

func splitEvents(m protoreflect.Message) (out []event, err error) {
	fields := m.Descriptor().Fields()
	var list []cluster.Event
	if err := json.Unmarshal(m.Get(fields.ByName("json")).Bytes(), &list); err != nil {
		return nil, err
	}
	if m.Get(fields.ByName("gap")).Bool() {
		out = append(out, event{name: "gap", data: object{}})
	}
	for i, e := range list {
		one := event{data: e}
		// Events of one transaction share their index. Only the last has it as its id, or resuming would skip the others.
		if i+1 == len(list) || list[i+1].Index != e.Index {
			one.id = strconv.FormatUint(e.Index, 10)
		}
		out = append(out, one)
	}
	return out, nil
}

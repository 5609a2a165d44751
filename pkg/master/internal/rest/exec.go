package rest

import (
	"context"
	"encoding/json"
	"net/http"
	"reflect"
	"strings"

	"github.com/coder/websocket"
	"github.com/coder/websocket/wsjson"
	"github.com/danielgtaylor/huma/v2"
	"google.golang.org/grpc"

	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// Command is what to run in a container.
type Command struct {
	Argv  []string `json:"argv"`
	Env   []string `json:"env"`
	Cwd   string   `json:"cwd"`
	Stdin string   `json:"stdin"`
}

// CommandResult is how a [Command] ended.
type CommandResult struct {
	ExitCode  int32  `json:"exit_code"`
	Stdout    string `json:"stdout"`
	Stderr    string `json:"stderr"`
	Truncated bool   `json:"truncated"`
}

type execStream = grpc.BidiStreamingClient[vzpb.ExecRequest, vzpb.ExecResponse]

// execute runs a command to its end.
var execute = &handler{
	raw: true,
	describe: func(s *schemas, r *route, op *huma.Operation) {
		r.body = s.in.Schema(reflect.TypeFor[Command](), true, "")
		op.RequestBody = &huma.RequestBody{Required: true, Content: content(mediaJSON, r.body)}
		op.Responses["200"].Content = content(mediaJSON, s.out.Schema(reflect.TypeFor[CommandResult](), true, ""))
	},
	serve: func(c *call) error {
		var cmd Command
		if _, err := c.query(); err != nil {
			return err
		}
		if c.req.Header.Get(keyHeader) != "" {
			return invalid("a command runs each time that it is sent; leave %s out", keyHeader)
		}
		if err := c.readBody(&cmd); err != nil {
			return err
		}
		release, err := c.server.streams.acquire(c.peer)
		if err != nil {
			return err
		}
		defer release()
		stream, err := c.start(&vzpb.ExecRequest_Start{Argv: cmd.Argv, Env: cmd.Env, Cwd: cmd.Cwd})
		if err != nil {
			return err
		}
		go func() { // errors show at Recv
			if cmd.Stdin != "" {
				_ = stream.Send(&vzpb.ExecRequest{Part: &vzpb.ExecRequest_Stdin{Stdin: []byte(cmd.Stdin)}})
			}
			_ = stream.Send(&vzpb.ExecRequest{Part: &vzpb.ExecRequest_StdinEof{StdinEof: true}})
		}()
		result, err := collect(stream)
		if err != nil {
			return err
		}
		return c.reply(result)
	},
}

func (c *call) start(start *vzpb.ExecRequest_Start) (execStream, error) {
	stream, err := vzpb.NewClusterClient(c.server.cfg.Cluster).Exec(c.ctx)
	if err != nil {
		return nil, err
	}
	start.Name = c.req.PathValue("container")
	_ = stream.Send(&vzpb.ExecRequest{Part: &vzpb.ExecRequest_Start_{Start: start}}) // its error shows at Recv
	return stream, nil
}

func collect(stream execStream) (out CommandResult, err error) {
	var stdout, stderr strings.Builder
	keep := func(to *strings.Builder, b []byte) {
		room := maxBody - to.Len()
		to.Write(b[:min(len(b), room)])
		out.Truncated = out.Truncated || len(b) > room
	}
	for {
		msg, err := stream.Recv()
		if err != nil {
			return out, err
		}
		keep(&stdout, msg.GetStdout())
		keep(&stderr, msg.GetStderr())
		if exit, ok := msg.Part.(*vzpb.ExecResponse_ExitCode); ok {
			out.ExitCode, out.Stdout, out.Stderr = exit.ExitCode, stdout.String(), stderr.String()
			return out, nil
		}
	}
}

var loginShell = []string{"/bin/sh", "-c", "[ -x /bin/bash ] && exec /bin/bash -l; exec /bin/sh -l"}

// terminal connects a WebSocket to a shell.
var terminal = &handler{
	raw: true,
	describe: func(_ *schemas, _ *route, op *huma.Operation) {
		delete(op.Responses, "200")
		op.Responses["101"] = &huma.Response{Description: `Binary messages are the terminal's input and output. As text the client sends {"rows", "cols"}; ` +
			`the server's last message is {"exit_code"} or an error.`}
	},
	serve: func(c *call) error {
		if err := c.admit(); err != nil {
			return err
		}
		if !strings.EqualFold(c.req.Header.Get("Upgrade"), "websocket") {
			return problem(http.StatusUpgradeRequired, "INVALID_ARGUMENT", "this route is a WebSocket; POST to exec runs a single command")
		}
		release, err := c.server.streams.acquire(c.peer)
		if err != nil {
			return err
		}
		defer release()
		ws, err := websocket.Accept(c.ResponseWriter, c.req, nil)
		if err != nil {
			return nil // it has answered
		}
		defer ws.Close(websocket.StatusNormalClosure, "")
		ws.SetReadLimit(maxBody)
		last, err := c.relay(ws)
		if err != nil {
			last = problemOf(err)
		}
		ctx, cancel := context.WithTimeout(c.req.Context(), ioTimeout)
		defer cancel()
		_ = wsjson.Write(ctx, ws, last) // the client may have gone
		return nil
	},
}

// relay runs the shell until it or the client ends, and returns the last message.
func (c *call) relay(ws *websocket.Conn) (any, error) {
	var hangUp context.CancelFunc
	c.ctx, hangUp = context.WithCancel(c.ctx)
	defer hangUp()
	stream, err := c.start(&vzpb.ExecRequest_Start{Argv: loginShell, Env: []string{"TERM=xterm-256color"}, Tty: true, Size: &vzpb.ExecRequest_Resize{Rows: 24, Cols: 80}})
	if err != nil {
		return nil, err
	}
	go func() {
		defer hangUp()
		for {
			kind, data, err := ws.Read(c.req.Context())
			if err != nil {
				return
			}
			msg := &vzpb.ExecRequest{Part: &vzpb.ExecRequest_Stdin{Stdin: data}}
			if kind == websocket.MessageText {
				var size struct{ Rows, Cols uint16 }
				if json.Unmarshal(data, &size) != nil {
					return
				}
				msg.Part = &vzpb.ExecRequest_Resize_{Resize: &vzpb.ExecRequest_Resize{Rows: uint32(size.Rows), Cols: uint32(size.Cols)}}
			}
			_ = stream.Send(msg) // its error shows at Recv
		}
	}()
	for {
		msg, err := stream.Recv()
		if err != nil {
			return nil, err
		}
		if exit, ok := msg.Part.(*vzpb.ExecResponse_ExitCode); ok {
			return object{"exit_code": exit.ExitCode}, nil
		}
		ctx, cancel := context.WithTimeout(c.ctx, ioTimeout)
		err = ws.Write(ctx, websocket.MessageBinary, append(msg.GetStdout(), msg.GetStderr()...))
		cancel()
		if err != nil {
			return nil, err
		}
	}
}

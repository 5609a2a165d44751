package rest

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"strings"

	"github.com/coder/websocket"
	"github.com/coder/websocket/wsjson"
	"github.com/danielgtaylor/huma/v2"

	"github.com/vzcluster/vzcluster/pkg/client"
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

// execute runs a command to its end.
var execute = handler{
	raw: true,
	describe: func(s *schemas, r *route, op *huma.Operation) {
		jsonBody[Command](s, r, op)
		jsonAnswer[CommandResult](s, r, op)
		op.RequestBody.Required = true
	},
	serve: func(c *call) (any, error) {
		if c.req.Header.Get(keyHeader) != "" {
			return nil, invalid("a command runs each time that it is sent; leave %s out", keyHeader)
		}
		cmd, err := bodyOf[Command](c)
		if err != nil {
			return nil, err
		}
		if err := c.stayOpen(); err != nil {
			return nil, err
		}
		var stdout, stderr output
		exit, err := c.server.cfg.Client.Exec(c.ctx, c.req.PathValue("container"),
			client.Command{Argv: cmd.Argv, Env: cmd.Env, Dir: cmd.Cwd, Stdin: strings.NewReader(cmd.Stdin), Stdout: &stdout, Stderr: &stderr})
		return CommandResult{int32(exit), string(stdout.head), string(stderr.head), stdout.truncated || stderr.truncated}, err
	},
}

// output keeps up to [maxBody] bytes of what is written to it.
type output struct {
	head      []byte
	truncated bool
}

func (o *output) Write(p []byte) (int, error) {
	room := maxBody - len(o.head)
	o.head, o.truncated = append(o.head, p[:min(len(p), room)]...), o.truncated || len(p) > room
	return len(p), nil
}

var loginShell = []string{"/bin/sh", "-c", "[ -x /bin/bash ] && exec /bin/bash -l; exec /bin/sh -l"}

// terminal connects a WebSocket to a shell.
var terminal = handler{
	raw: true,
	describe: func(_ *schemas, _ *route, op *huma.Operation) {
		delete(op.Responses, "200")
		op.Responses["101"] = &huma.Response{Description: `Binary messages are the terminal's input and output. As text the client sends {"rows", "cols"}; ` +
			`the server's last message is {"exit_code"} or an error.`}
	},
	serve: func(c *call) (any, error) {
		if err := c.admit(); err != nil {
			return nil, err
		}
		if !strings.EqualFold(c.req.Header.Get("Upgrade"), "websocket") {
			return nil, problem(http.StatusUpgradeRequired, "INVALID_ARGUMENT", "this route is a WebSocket; POST to exec runs a single command")
		}
		if err := c.stayOpen(); err != nil {
			return nil, err
		}
		ws, err := websocket.Accept(c.ResponseWriter, c.req, nil)
		if err != nil {
			return nil, nil // it has answered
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
		return nil, nil
	},
}

// relay runs the shell until it or the client ends, and returns the last message.
func (c *call) relay(ws *websocket.Conn) (any, error) {
	input, keyboard := io.Pipe()
	defer input.Close()
	shell, err := c.server.cfg.Client.OpenSession(c.ctx, c.req.PathValue("container"), client.Command{Argv: loginShell, Env: []string{"TERM=xterm-256color"},
		TTY: true, Rows: 24, Cols: 80, Stdin: input, Stdout: screen{c.ctx, ws}, Stderr: screen{c.ctx, ws}})
	if err != nil {
		return nil, err
	}
	defer context.AfterFunc(c.ctx, shell.Close)()
	go func() {
		defer shell.Close()
		for {
			var size struct{ Rows, Cols uint16 }
			switch kind, data, err := ws.Read(c.req.Context()); {
			case err != nil, kind == websocket.MessageText && json.Unmarshal(data, &size) != nil:
				return
			case kind == websocket.MessageText:
				shell.Resize(int(size.Rows), int(size.Cols))
			default:
				_, _ = keyboard.Write(data) // it fails when the shell has ended
			}
		}
	}()
	exit, err := shell.Wait()
	return object{"exit_code": exit}, err
}

// screen sends a terminal's output to its client.
type screen struct {
	ctx context.Context
	ws  *websocket.Conn
}

func (s screen) Write(p []byte) (int, error) {
	ctx, cancel := context.WithTimeout(s.ctx, ioTimeout)
	defer cancel()
	return len(p), s.ws.Write(ctx, websocket.MessageBinary, p)
}

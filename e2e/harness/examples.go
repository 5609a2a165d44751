package harness

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"
)

// Block is a fenced block of a Markdown page.
type Block struct {
	Line int    // of the page, where Text begins
	Tag  string // what follows the opening fence, such as "sh"
	Text string
}

// Blocks reads the fenced blocks of a Markdown page.
func Blocks(page string) ([]Block, error) {
	text, err := os.ReadFile(page)
	if err != nil {
		return nil, err
	}
	var blocks []Block
	inside := false
	for i, line := range strings.Split(string(text), "\n") {
		switch tag, fence := strings.CutPrefix(strings.TrimSpace(line), "```"); {
		case fence && !inside:
			blocks, inside = append(blocks, Block{Line: i + 2, Tag: tag}), true
		case fence:
			inside = false
		case inside:
			blocks[len(blocks)-1].Text += line + "\n"
		}
	}
	if inside {
		return nil, fmt.Errorf("%s:%d: the block does not end", page, blocks[len(blocks)-1].Line)
	}
	return blocks, nil
}

// Examples joins the sh blocks of a page into one script. Each command keeps the line number that it has in the page.
func Examples(page string) (string, error) {
	blocks, err := Blocks(page)
	if err != nil {
		return "", err
	}
	script := ""
	for _, b := range blocks {
		if b.Tag == "sh" {
			script += strings.Repeat("\n", b.Line-1-strings.Count(script, "\n")) + b.Text
		}
	}
	if script == "" {
		return "", fmt.Errorf("%s has no sh block", page)
	}
	return script, nil
}

// Script is a bash script that uses the cluster as its administrator, with vzctl-cluster in its PATH.
type Script struct {
	Text string
	Dir  string   // its working directory
	Env  []string // further variables, as KEY=VALUE
	Host string   // the lab's host to run on, from which it reaches only the lab; empty: the machine
}

// Bash runs a script until its first command fails. It returns the output, in which each command is shown with its line number.
func (c *Cluster) Bash(ctx context.Context, s Script) (string, error) {
	argv := []string{"bash", "-euo", "pipefail", "-c", `PS4='+ line $LINENO: '; set -x; ` + s.Text}
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	cmd.Env = slices.Concat(os.Environ(), c.env)
	run := cmd.CombinedOutput
	if s.Host != "" {
		onHost, err := c.Lab.Command(ctx, s.Host, argv...)
		if err != nil {
			return "", err
		}
		cmd, run = onHost.Cmd, onHost.CombinedOutput
	}
	cmd.Env = slices.Concat(cmd.Env, []string{"PATH=" + filepath.Dir(c.Program()) + ":" + os.Getenv("PATH"), "no_proxy=*"}, s.Env)
	cmd.Dir, cmd.WaitDelay = s.Dir, 5*time.Second
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGTERM) }
	out, err := run()
	return string(out), err
}

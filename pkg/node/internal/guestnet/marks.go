package guestnet

import "strings"

// Edits of a guest's own files are marked, so that each can be undone.
const (
	blockBegin = "# vzcluster begin: written at each start\n"
	blockEnd   = "# vzcluster end\n"
	disabled   = "#vzcluster# "
)

// header begins the files that are wholly ours.
const header = "# Written by vzcluster at each start. To configure the network yourself, create " + optOut + ".\n"

// block marks lines as added.
func block(lines string) string {
	if lines == "" {
		return ""
	}
	return blockBegin + lines + blockEnd
}

// appendBlock adds lines at the end of a text.
func appendBlock(text, lines string) string {
	if text != "" && lines != "" && !strings.HasSuffix(text, "\n") {
		text += "\n"
	}
	return text + block(lines)
}

// headed returns the text of a file of ours; empty without lines.
func headed(lines string) string {
	if lines == "" {
		return ""
	}
	return header + lines
}

// original undoes all marked edits. A block that has lost its end stays.
func original(text string) string {
	var out, pending strings.Builder
	for line := range strings.Lines(text) {
		switch {
		case line == blockBegin:
			out.WriteString(strings.TrimPrefix(pending.String(), blockBegin))
			pending.Reset()
			pending.WriteString(line)
		case line == blockEnd:
			pending.Reset()
		case pending.Len() > 0:
			pending.WriteString(line)
		default:
			out.WriteString(strings.TrimPrefix(line, disabled))
		}
	}
	return out.String() + strings.TrimPrefix(pending.String(), blockBegin)
}

// setting returns the values of a key in a section of a file in the style of systemd's or NetworkManager's.
func setting(text, section, key string) (values []string) {
	inside := section == ""
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		if strings.HasPrefix(line, "[") {
			inside = line == "["+section+"]"
		} else if k, v, _ := strings.Cut(line, "="); inside && strings.TrimSpace(k) == key {
			values = append(values, strings.Fields(strings.Trim(v, `"' `))...)
		}
	}
	return values
}

// quote makes a word for the shell.
func quote(words ...string) string {
	return "'" + strings.ReplaceAll(strings.Join(words, " "), "'", `'\''`) + "'"
}

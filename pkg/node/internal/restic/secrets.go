package restic

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"
)

const redacted = "***"

var (
	// public matches the variables whose values are known to be no secrets. Every other value counts as one.
	public = regexp.MustCompile(`^(PATH|HOME|TMPDIR|TZ|LANG|GO[A-Z]+|RESTIC_(COMPRESSION|PACK_SIZE|PROGRESS_FPS|READ_CONCURRENCY|CACERT|TLS_CLIENT_CERT)|\w+_(FILE|DIR|REGION(_NAME)?))$`)
	// credentials matches the parts of an address that may hold some: user information, a query, and the options of an rclone remote.
	credentials = regexp.MustCompile(`^(?:[a-z0-9]+:)?(?:[a-z]+://|//)?(.*)@|\?(.*)|^rclone:[^,]*,(.*)`)
	userInfo    = regexp.MustCompile(`://\S*@`)
	quoted      = regexp.MustCompile(`"(?:[^"\\]|\\.)*"`)
	// token matches an escape, or else a word.
	token = regexp.MustCompile(`%[[:xdigit:]]{2}|\\(?:x[[:xdigit:]]{2}|u[[:xdigit:]]{4}|.)|[\pL\pN]+`)
	word  = regexp.MustCompile(`[\pL\pN]+`)
)

// secrets removes what a repository's file holds from restic's messages, which reach every viewer of the cluster.
type secrets struct {
	whole []string        // in each encoding, the longest first
	parts []string        // of addresses and commands, which restic takes apart and may quote in pieces
	words map[string]bool // of the parts, in lower case
}

func secretsOf(env []string) secrets {
	s := secrets{words: map[string]bool{}}
	for _, e := range env {
		key, value, _ := strings.Cut(e, "=")
		if key == "RESTIC_REPOSITORY_FILE" || key == "RESTIC_PASSWORD_FILE" {
			content, _ := os.ReadFile(value) // restic reports a file that is missing
			key, value = strings.TrimSuffix(key, "_FILE"), strings.TrimSpace(string(content))
		}
		if key == "RESTIC_REPOSITORY" || strings.Contains(value, "://") {
			for _, m := range credentials.FindAllStringSubmatch(value, -1) {
				s.addPart(cmp.Or(m[1], m[2], m[3]))
			}
		}
		switch {
		case strings.HasSuffix(key, "_COMMAND"):
			s.addPart(value)
		case key != "RESTIC_REPOSITORY" && !public.MatchString(key):
			s.whole = append(s.whole, encodings(value)...)
		}
	}
	s.whole = slices.DeleteFunc(s.whole, func(w string) bool { return w == "" })
	slices.SortFunc(s.whole, func(a, b string) int { return len(b) - len(a) })
	return s
}

func (s *secrets) addPart(part string) {
	decoded, _ := url.PathUnescape(part)
	for _, p := range []string{part, decoded} {
		s.whole, s.parts = append(s.whole, encodings(p)...), append(s.parts, p)
		for _, w := range slices.Concat(word.FindAllString(p, -1), token.FindAllString(p, -1)) {
			s.words[strings.ToLower(w)] = true
		}
	}
}

func encodings(value string) []string {
	inner := func(q string) string { return q[1 : len(q)-1] }
	inJSON, _ := json.Marshal(value) // a string always encodes
	return []string{
		value, inner(strconv.Quote(value)), inner(string(inJSON)), url.QueryEscape(value), url.PathEscape(value), url.User(value).String(),
		(&url.URL{Path: value}).EscapedPath(), base64.RawStdEncoding.EncodeToString([]byte(value)),
	}
}

func (s secrets) redact(text string) string {
	for _, w := range s.whole {
		text = replaceSecret(text, w)
	}
	text = quoted.ReplaceAllStringFunc(text, func(q string) string {
		inner, _ := strconv.Unquote(q)
		if inner != "" && slices.ContainsFunc(s.parts, func(p string) bool { return strings.Contains(p, inner) }) {
			return `"` + redacted + `"`
		}
		return q
	})
	return token.ReplaceAllStringFunc(userInfo.ReplaceAllString(text, "://"+redacted+"@"), func(w string) string {
		if s.words[strings.ToLower(w)] {
			return redacted
		}
		return w
	})
}

// replaceSecret leaves a short secret alone inside a longer word: the gaps would spell it out.
func replaceSecret(text, secret string) string {
	const short = 6
	if len(secret) >= short || strings.ContainsFunc(secret, func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsNumber(r) }) {
		return strings.ReplaceAll(text, secret, redacted)
	}
	return token.ReplaceAllStringFunc(text, func(w string) string {
		if w == secret {
			return redacted
		}
		return w
	})
}

package record

import (
	"encoding/json"
	"errors"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// maxText bounds text that goes into records and logs, in bytes.
const maxText = 4096

// Decode reads what masters tell each other about themselves. It is not for what grows with the records.
func Decode(b []byte, v any) error {
	if len(b) > 64<<10 {
		return errors.New("larger than 64 KiB")
	}
	return json.Unmarshal(b, v)
}

// ClipText bounds and cleans text from an agent that goes into records and logs.
func ClipText(s string) string {
	s = strings.Map(func(r rune) rune {
		if r < ' ' || r == 0x7f {
			return ' '
		}
		return r
	}, strings.ToValidUTF8(s, "?"))
	if len(s) > maxText {
		s = strings.ToValidUTF8(s[:maxText], "") + "..."
	}
	return strings.TrimSpace(s)
}

// Encode makes JSON of a record; that it can't be done would be a bug.
func Encode(v any) ([]byte, error) {
	b, err := json.Marshal(v)
	if err != nil {
		return nil, status.Errorf(codes.Internal, "encode: %v", err)
	}
	return b, nil
}

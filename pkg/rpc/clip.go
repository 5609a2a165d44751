package rpc

import (
	"context"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"
)

// Bounds of an error's text, in bytes. Errors quote what was asked for, which may be as long as a message.
const (
	maxErrorWord = 1024
	maxErrorText = 8192
)

// ClipError shortens the text of an error in the middle: its beginning says what is wrong, and its end what to do.
func ClipError(text string) string {
	if len(text) <= maxErrorWord {
		return text
	}
	var b strings.Builder
	for word := range strings.SplitAfterSeq(text, " ") {
		b.WriteString(shorten(word, maxErrorWord, 150))
	}
	return shorten(b.String(), maxErrorText, 1000)
}

// shorten keeps so many bytes of each end of a text that is longer than limit.
func shorten(s string, limit, keep int) string {
	if len(s) <= limit {
		return s
	}
	return strings.ToValidUTF8(s[:keep]+"..."+s[len(s)-keep:], "")
}

func clipped(err error) error {
	if s := status.Convert(err); len(s.Message()) > maxErrorWord {
		p := s.Proto()
		p.Message = ClipError(p.Message)
		return status.ErrorProto(p)
	}
	return err
}

func clipUnary(ctx context.Context, req any, _ *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
	resp, err := next(ctx, req)
	return resp, clipped(err)
}

func clipStream(srv any, ss grpc.ServerStream, _ *grpc.StreamServerInfo, next grpc.StreamHandler) error {
	return clipped(next(srv, ss))
}

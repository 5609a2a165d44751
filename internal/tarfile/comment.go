package tarfile

import "io"

// CommentKey is the PAX record that POSIX has every reader ignore.
const CommentKey = "comment"

// CommentedWriter takes a backup archive whose first entry is to have a comment.
type CommentedWriter struct {
	io.Writer
	Comment string
}

// CommentedReader gives a backup archive, and is told the comment of its first entry.
type CommentedReader struct {
	io.Reader
	Comment string
}

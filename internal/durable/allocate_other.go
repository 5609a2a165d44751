//go:build !linux

package durable

import "os"

// Agents run on Linux. Elsewhere nothing is allocated beforehand.

func allocate(path string) error        { return os.WriteFile(path, nil, 0o600) }
func preallocate(*os.File, int64) error { return nil }
func holdMetadata(string)               {}
func syncFS(string)                     {}

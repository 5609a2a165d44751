// Package storage tests layouts, limits and counters with real containers, before and after migrations.
package storage

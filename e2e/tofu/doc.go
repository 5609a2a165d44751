// Package tofu tests the provider with a real OpenTofu against a lab, beginning with the example of docs/opentofu.md.
package tofu

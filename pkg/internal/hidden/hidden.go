// Package hidden lets a released struct carry more between our packages, and adds nothing to its exported names.
package hidden

// Code is embedded under an unexported alias.
type Code struct{ text string }

// Hide returns the field's value for a code.
func Hide(code string) Code { return Code{code} }

func (c Code) reveal() string { return c.text }

// CodeOf reads it from the struct that embeds it.
func CodeOf(of interface{ reveal() string }) string { return of.reveal() }

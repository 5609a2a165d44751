package hidden

// Extension is embedded under an unexported alias. It holds a value with further methods.
type Extension struct{ value any }

// Extend returns the field's value.
func Extend(value any) Extension { return Extension{value} }

func (e Extension) extension() any { return e.value }

// ExtensionOf returns that of a struct, if it has one that is a T.
func ExtensionOf[T any](of any) (value T, ok bool) {
	if e, embeds := of.(interface{ extension() any }); embeds {
		value, ok = e.extension().(T)
	}
	return value, ok
}

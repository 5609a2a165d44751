package diag

// Abridge replaces the end of a long list of messages, each about a container, by a count.
func Abridge(lines []Message, what string) []Message {
	const most = 20
	if len(lines) <= most+1 {
		return lines
	}
	return append(lines[:most], Say(lines[0].Diagnostic.Code, "%d more containers %s", len(lines)-most, what))
}

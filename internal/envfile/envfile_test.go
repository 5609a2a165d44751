package envfile

import (
	"maps"
	"slices"
	"strings"
	"testing"
)

func TestParse(t *testing.T) {
	for text, want := range map[string]string{
		"A=1\nA=2":               "2",
		"B=1\rA=x y\rC=2\r":      "x y",
		" A \t= x  y \r\n":       "x  y",
		"A=x \\\n  y\n":          "x   y",
		"A=x \\\r\n  y\n":        "x ", // the backslash takes the CR only
		"A=x\\ \n":               "x ",
		"A='x\n\\y' \"z\" w 'v'": "x\n\\yzw 'v'",
		`A="\$\"\\\n"`:           `$"\\n`,
		"A=\"x\\\ny":             "xy",
		"A=x # y":                "x # y",
		"A=1\n;A=2\n #A=3":       "1",
		"# caf\xe9\nA=1":         "1",
		"A=1\nB='\nA=2\n":        "1",
	} {
		if f, err := Parse(text, 257); err != nil || f.Vars["A"] != want {
			t.Errorf("%q: got %q, %v; want %q", text, f.Vars["A"], err, want)
		}
	}
}

func TestIgnoredLines(t *testing.T) {
	f, err := Parse("\ufeffA=1\nexport A=2\n--bridge br0\n", 257)
	if want := []string{"\ufeffA=", "export A=", "--bridge br0"}; err != nil || len(f.Vars) > 0 || !slices.Equal(f.Ignored, want) {
		t.Errorf("got %q, %v", f, err)
	}
}

func TestContinuedComment(t *testing.T) {
	for systemd, want := range map[int]string{252: "1", 257: "2"} {
		if f, _ := Parse("A=1\n#A=0 \\\nA=2\n", systemd); f.Vars["A"] != want {
			t.Errorf("systemd %d: got %q", systemd, f.Vars["A"])
		}
	}
}

func TestRefusedFiles(t *testing.T) {
	for _, text := range []string{"A=1\n#\x00", "B=caf\xe9", "\xe9=1", "A=\uffff"} {
		if _, err := Parse(text, 257); err == nil {
			t.Errorf("%q is accepted", text)
		}
	}
}

func TestWords(t *testing.T) {
	got, want := Words(" a\t'b c'd \"\" e\\ f '\\'' \"g h\\"), []string{"a", "b cd", "", "e f", "'", "g h"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// FuzzParse writes what it has read in quotes, and must read the same again.
func FuzzParse(f *testing.F) {
	f.Add("A='x' \"y\\\n\" z\\\r\n#\\\nB = 1", 252)
	quote := func(s string) string { return `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(s) + `"` }
	f.Fuzz(func(t *testing.T, text string, systemd int) {
		first, _ := Parse(text, systemd)
		var again, line strings.Builder
		for name, value := range first.Vars {
			again.WriteString(name + "=" + quote(value) + "\n")
		}
		if second, err := Parse(again.String(), systemd); err != nil || !maps.Equal(first.Vars, second.Vars) {
			t.Errorf("%q, then %q, %v", first.Vars, second.Vars, err)
		}
		for _, word := range Words(text) {
			line.WriteString(quote(word) + " ")
		}
		if got := Words(line.String()); !slices.Equal(got, Words(text)) {
			t.Errorf("%q, then %q", Words(text), got)
		}
	})
}

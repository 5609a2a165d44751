package sequence

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
)

// names are those of the containers: two that are created, and a clone.
var names = []string{"a", "b", "c"}

// grammar has the rules from which a sequence is drawn. <rule> is one of a rule's lines, {x|y} is x or y, and ";" ends a step.
// Within an episode X is one container and Y another, V a volume and F a file. A line that is repeated is drawn more often.
var grammar = map[string][]string{
	"create": {"create X --on @X+{1|2|3} {||--volume V,mp=/V,size=32M} <kind>; write X root f1; write X V f2"},
	"kind":   {"", "<replica>", "<replica>", "<replica>", "<replica> --layout image", "<replica> <ha>", "--storage shared {|--ha yes}"},
	"episode": {
		"<work>; <work>; <change>; <command>; <work>",
		"<mapped>; <move>; read X",
		"<work>; <outage>; <end>",
		"<change>; {|replicated X}; <outage>; <end>",
		"<work>; <interrupted>; <end>",
		"save-masters; {<move>|<volume>}; <work>; <change>; {|<fault> @X{|+3}}; restore-masters; {|offline}; {|<reaction>}; <end>; {restart X|<command>}",
	},
	"outage": {
		"{cut|<fault>} @X; <order>; offline; {|<reaction>}",
		"{cut|<fault>} @X; <stop>; <set>; start X; offline",
		"<fault> @X; <order>; <order>; {|offline}",
		"<fault> @X; offline; <reaction>; <work>",
		"<fault> {@X|@X.replica|@X+1}; <work>; <work>; {|<fault> @X}",
		"{kill|poweroff|cut} @leader; <work>; <fault> @X",
		"clock {@X|@X|@X.replica} {1h|-1h|25h}; <work>; <work>; {|<fault> @X}",
	},
	"interrupted": {
		"hold <point> migrate X --to @X+{1|2} --detach; <fault> {@X|@X.target}; release; {|offline; <reaction>}",
		"hold <point> migrate X --to @X+1 --detach; {kill|cut} @leader; release",
		"write X V F; map X V F; pause 2s; hold source.round.after migrate X --to @X+1 --detach; store X V F; release",
		"hold host.capture.after {backup X --repository vault|snapshot create X NEW} --detach; <fault> @X; release",
	},
	"point": {"source.round.after", "source.dump.after", "target.journal.staged.after", "target.release.before", "target.release.after", "source.destroy.before"},
	"fault": {"kill", "poweroff", "cut", "cut", "lose", "lose-disk", "late-disk"},
	"reaction": {
		"failover X", "failover X --from {replica|kept|backup}", "node recover @harmed", "node remove @harmed --force", "verify",
	},
	"end":    {"settle; {|verify}"},
	"work":   {"{<change>|<command>|<command>}"},
	"change": {"write X {root|V} F", "write X V F", "overwrite X {root f1|V f2}", "rename X {root f1|V f2} f3", "delete X {root|V} F", "<mapped>"},
	"mapped": {"write X V F; map X V F; pause 2s; {replicated X|replicated X|<copy>}; store X V F; {|replicated X}"},
	"command": {
		"<order>", "<move>", "<move>", "<copy>", "<copy>", "<volume>",
		"snapshot create X NEW; <change>; {||<move>|<volume>|<fault> @X; settle}; snapshot restore X OLD; read X",
		"backup X --repository vault; <change>; {||<move>|<volume>}; restore-backup --repository vault X --replace; read X",
		"{drop-kept X|destroy X --force|destroy c --force}",
	},
	"order":   {"{<stop>|start X|restart X}", "<set>", "<stop>; <set>; start X"},
	"stop":    {"stop X {--force|--force|}"},
	"set":     {"set X <ha>", "set X <ha>", "set X --ha no", "set X <replica>", "set X --replica {none|@X+1|@X+2}"},
	"replica": {"--replica auto --replica-interval 1s"},
	"ha":      {"--ha yes --max-data-loss 1m"},
	"move": {
		"migrate X", "migrate X --to @X+{1|2} {||--mode stopcopy|--mode restart}", "<stop>; migrate X --to @X+1; {|start X}",
		"migrate X --to @X+1 --storage {shared|local}", "evacuate @X",
	},
	"copy": {"snapshot create X NEW", "backup X --repository vault {|--keep-last 1}", "backup X --repository vault", "clone X c; read c"},
	"volume": {
		"set X --volume V,mp=/V,size=32M; write X V F",
		"set X --volume V,mp=/V,size=32M; write X V F; migrate Y --to @X; <stop>; volume move X V Y; start X; read Y",
		"<stop>; volume delete X V; start X",
	},
}

var (
	choice = regexp.MustCompile(`<[a-z]+>|\{[^{}]*\}`)
	// A container that a fault or a command has ended is created again.
	ending = regexp.MustCompile(`lose|destroy|restore-masters`)
)

// draw returns the sequence of a seed, which has at least so many steps. It does not depend on what the cluster answers.
func draw(seed uint64, length int) (steps []string) {
	random := rand.New(rand.NewPCG(seed, 0))
	pick := func(from ...string) string { return from[random.IntN(len(from))] }
	// Each seed has only some lines of each rule, so that those meet more often (swarm testing).
	swarm := map[string][]string{}
	var expand func(string) string
	expand = func(text string) string {
		return choice.ReplaceAllStringFunc(text, func(c string) string {
			inner := c[1 : len(c)-1]
			if c[0] == '{' {
				return expand(pick(strings.Split(inner, "|")...))
			}
			if swarm[inner] == nil {
				swarm[inner] = append(slices.DeleteFunc(slices.Clone(grammar[inner]), func(string) bool { return random.IntN(2) == 0 }), pick(grammar[inner]...))
			}
			return expand(pick(swarm[inner]...))
		})
	}
	snapshots, exists := map[string]int{}, map[string]bool{}
	add := func(rule, x, y string) {
		text := expand(rule)
		for choice.MatchString(text) {
			text = expand(text)
		}
		text = strings.NewReplacer("X", x, "Y", y, "V", pick("v1", "v1", "v2"), "F", pick("f1", "f2", "f3")).Replace(text)
		for step := range strings.SplitSeq(text, ";") {
			snapshots[x] += strings.Count(step, "NEW")
			snapshot := fmt.Sprint("s", snapshots[x])
			if words := strings.Fields(strings.NewReplacer("NEW", snapshot, "OLD", snapshot).Replace(step)); len(words) > 0 {
				steps = append(steps, strings.Join(words, " "))
			}
		}
		exists[x] = !ending.MatchString(text)
	}
	add("<create>", "b", "a")
	for len(steps) < length {
		x, y := "a", "b"
		if random.IntN(4) == 0 {
			x, y = y, x
		}
		if !exists[x] {
			add("<create>", x, y)
		}
		add("<episode>", x, y)
	}
	return steps
}

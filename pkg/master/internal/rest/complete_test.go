package rest_test

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/pkg/auth"
)

// commands has the routes that do the work of each command of vzctl-cluster, or in parentheses why there is none. docs/routes.md shows it.
// In a route, C is /containers/{container} and N is /nodes/{node}.
const commands = `
api-token create: POST /tokens
api-token list: GET /tokens
api-token revoke: DELETE /tokens/{id}
audit list, audit verify: GET /audit
backup: POST C/backup, POST C/export
backup list: GET /backups
backup-schedule delete: PUT C/backup-schedule, DELETE /backup-policies
backup-schedule list: GET /containers, GET /backup-policies
backup-schedule set, backup-schedule skip: PUT C/backup-schedule, PUT /backup-policies
ca drop: DELETE /authorities/{id}
ca rotate: POST /authorities
ca status: GET /authorities
cancel: POST C/cancel
capacity: POST /capacity, POST /capacity/lose
check: GET C/check
clone: POST C/clone
console: GET C/console
context add, context export, context list, context remove, context show, context use: (files of the caller's machine)
create: POST /containers, POST /batches, POST C/logins
adopt: POST C/adopt
copies: GET C/copies
destroy: DELETE C
drop-kept: DELETE C/kept
dump: GET /dump
enter: GET C/terminal
evacuate: POST /maintenance, POST /maintenance/rehearse, POST /maintenance/prepare, POST /maintenance/{id}/pause, POST /maintenance/{id}/resume, POST /maintenance/{id}/cancel
events: GET /events
exec, runscript: POST C/exec
failover: POST C/failover
file pull: GET C/files
file push: PUT C/files
gossip key add, gossip key use, gossip key remove, gossip key rotate: POST /gossip-keys, POST /gossip-keys/{id}/use, DELETE /gossip-keys/{id}
gossip key list: GET /gossip-keys
ha arm, ha disarm: PUT /ha
ha status: GET /ha
history, migrations: GET /migrations
import, import-openvz: POST /imports
inventory, list, volume list: GET /containers
job cancel: POST /jobs/{kind}/{number}/cancel
job limits: GET /migration-limits, PATCH /migration-limits
job list: GET /jobs
job show, job wait: GET /jobs/{kind}/{number}, GET /operations/{op_key}
layout: GET /default-layout, PUT /default-layout
master add: POST /masters
master list: GET /masters
master remove: DELETE /masters/{id}
master step-down: POST /leader/step-down
master token, node token: POST /join-tokens
migrate: POST C/migrate, POST C/rehearse
network create: POST /networks
network default: GET /default-network, PUT /default-network
network forward add: POST /networks/{network}/forwards
network forward list: GET /forwards
network forward remove: DELETE /networks/{network}/forwards/{port}
network list: GET /networks
network remove: DELETE /networks/{network}
network set: PATCH /networks/{network}
network show: GET /networks/{network}
security-group create: POST /security-groups
security-group list: GET /security-groups
security-group remove: DELETE /security-groups/{group}
security-group set: PATCH /security-groups/{group}
security-group show: GET /security-groups/{group}
node cordon: POST N/cordon
node label: PATCH N/labels
node list: GET /nodes
node recover: GET N/recovery, POST N/recover
node remove: DELETE N
node show: GET N
node uncordon: POST N/uncordon
notify delete: DELETE /notify-targets/{target}
notify list: GET /notify-targets
notify set: PUT /notify-targets/{target}
notify test: POST /notify-targets/{target}/test
rebalance: POST /rebalance
rebalance approve: POST /plans/{id}/approve
placement set: PATCH /placement
placement status: GET /placement
rebalance history, rebalance status: GET /rebalance
rebalance set: PATCH /rebalance
rebalance stop: POST /plans/{id}/stop
restart: POST C/restart
restore: POST N/restore
restore-backup: POST /restores, POST /backups/{repository}/{container}/restore
resume, start: POST C/start
rolling: POST /rolling, POST /rolling/{id}
set: PATCH C, POST C/logins
show, snapshot list: GET C, GET C/placement
version: (of the program itself)
simulate evacuate, simulate place, simulate rebalance: (plan on a file, without a cluster)
snapshot create: POST C/snapshots
snapshot delete: DELETE C/snapshots/{snapshot}
logs: GET C/console
rebuild: POST C/rebuild
snapshot restore: POST C/snapshots/{snapshot}/restore
status: GET /status
stop: POST C/stop
store migrate, store snapshot inspect, store snapshot restore: (work on files or etcd, while no master runs)
store snapshot save: POST /store/snapshot
suspend: POST C/suspend
template build, template import, template pull: PUT /templates/{template}
template list: GET /templates
template remove: DELETE /templates/{template}
template search: (asks an image server, not the cluster)
token delete: DELETE /join-tokens/{id}
token list: GET /join-tokens
top: GET /nodes, GET /containers
ui: POST /tokens, POST /session
user add: POST /users
user list: GET /users
user remove: DELETE /users/{user}
user renew: POST /certificates
user role: PATCH /users/{user}
verify: GET /verify
volume attach, volume detach: PATCH C
volume delete: DELETE C/volumes/{volume}
volume move: POST C/volumes/{volume}/move
`

type commandRoutes struct {
	commands, routes []string
	why              string
}

func commandTable() (all []commandRoutes) {
	whole := strings.NewReplacer(" C", " /v1/containers/{container}", " N", " /v1/nodes/{node}", " /", " /v1/")
	for line := range strings.Lines(strings.TrimSpace(commands)) {
		names, routes, _ := strings.Cut(strings.TrimSpace(line), ": ")
		row := commandRoutes{commands: strings.Split(names, ", "), why: routes}
		if routes[0] != '(' {
			row.routes, row.why = strings.Split(whole.Replace(routes), ", "), ""
		}
		all = append(all, row)
	}
	return all
}

func commandsSection() string {
	quoted := func(words []string) string { return "`" + strings.Join(words, "`, `") + "`" }
	text := "\n## By command\n\n| command | routes |\n| --- | --- |\n"
	for _, row := range commandTable() {
		routes := "none " + row.why
		if row.why == "" {
			routes = quoted(row.routes)
		}
		text += "| " + quoted(row.commands) + " | " + routes + " |\n"
	}
	return text
}

// TestEveryCommandHasRoutes takes the commands from their reference, which another test keeps fresh.
func TestEveryCommandHasRoutes(t *testing.T) {
	left := map[string]bool{}
	for _, m := range regexp.MustCompile(`(?m)^### (.*)$`).FindAllSubmatch(must(os.ReadFile("../../../../docs/cli.md")), -1) {
		left[string(m[1])] = true
	}
	ops := operations(t)
	for _, row := range commandTable() {
		for _, command := range row.commands {
			if !left[command] {
				t.Errorf("%q is no command, or is listed twice", command)
			}
			delete(left, command)
		}
		for _, route := range row.routes {
			if !slices.ContainsFunc(ops, func(op operation) bool { return op.request == route }) {
				t.Errorf("%v: there is no route %s", row.commands, route)
			}
		}
	}
	for command := range left {
		t.Errorf("the command %q has no route: add one, and list it in this file", command)
	}
}

func TestEveryMethodHasARoute(t *testing.T) {
	covered := map[string]string{"CreateContainers": "CreateBatch", "MasterState": "ListMasters"}
	ops := operations(t)
	for _, rule := range must(auth.Table()) {
		name, ofCluster := strings.CutPrefix(rule.Method, "/vz.v1.Cluster/")
		has := func(op operation) bool { return op.Method == name || op.Method == covered[name] }
		if ofCluster && rule.User != "" && !slices.ContainsFunc(ops, has) {
			t.Errorf("users may call %s, but it has no route", name)
		}
	}
}

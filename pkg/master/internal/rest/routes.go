package rest

import (
	"reflect"

	"github.com/vzcluster/vzcluster/pkg/audit"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// routes is the API: a pattern, the method of the Cluster service that it calls, and a summary. The rest follows from the method.
//
// A wildcard fills the request's field of its name or of its plural, else `name`, else `id`. The other fields are the query of a GET or
// DELETE, and the body of any other request. A method that streams its answers becomes server-sent events.
func routes() []*route {
	return []*route{
		to("GET /v1/status", "Status", "Get the leader and counts of nodes and containers"),
		to("GET /v1/overview", "Overview", "Get a summary of nodes, containers and moves"),
		to("GET /v1/verify", "Verify", "List what is wrong"),
		to("GET /v1/events", "WatchEvents", "Follow events", custom(events)),
		to("GET /v1/operations/{op_key}", "GetOperation", "Find a change by its idempotency key"),

		to("GET /v1/nodes", "ListNodes", "List nodes", without("name")),
		to("GET /v1/nodes/{node}", "ListNodes", "Get a node", single),
		to("DELETE /v1/nodes/{node}", "RemoveNode", "Remove a node"),
		to("PATCH /v1/nodes/{node}/labels", "LabelNode", "Change labels"),
		to("POST /v1/nodes/{node}/cordon", "CordonNode", "Cordon a node", with("cordon", true)),
		to("POST /v1/nodes/{node}/uncordon", "CordonNode", "Uncordon a node", with("cordon", false), without("reason")),
		to("POST /v1/nodes/{node}/evacuate", "Evacuate", "Evacuate a node"),
		to("POST /v1/nodes/{node}/restore", "RestoreNode", "Return a node to service"),
		to("GET /v1/nodes/{node}/maintenance", "GetMaintenance", "Get a node's latest evacuation or restore", without("id")),
		to("POST /v1/maintenance", "Evacuate", "Evacuate several nodes"),
		to("GET /v1/maintenance/{id}", "GetMaintenance", "Get an evacuation or restore", without("node")),
		to("POST /v1/maintenance/{id}/pause", "ControlMaintenance", "Pause maintenance", with("action", "pause"), without("node")),
		to("POST /v1/maintenance/{id}/resume", "ControlMaintenance", "Resume maintenance", with("action", "resume"), without("node")),
		to("POST /v1/maintenance/{id}/cancel", "ControlMaintenance", "Cancel maintenance", with("action", "cancel"), without("node")),
		to("POST /v1/rolling", "StartRolling", "Start rolling maintenance"),
		to("GET /v1/rolling/{id}", "GetRolling", "Get rolling maintenance"),
		to("POST /v1/rolling/{id}", "ControlRolling", "Control rolling maintenance"),

		to("GET /v1/templates", "ListTemplates", "List templates"),
		to("PUT /v1/templates/{template}", "ImportTemplate", "Upload a template", custom(upload)),
		to("DELETE /v1/templates/{template}", "RemoveTemplate", "Remove a template"),

		to("GET /v1/containers", "ListContainers", "List containers", without("name")),
		to("POST /v1/containers", "CreateContainer", "Create a container", without("count"), adjust(startOnBoot)),
		to("POST /v1/batches", "CreateBatch", "Create many containers", adjust(startOnBoot)),
		to("GET /v1/containers/{container}", "ListContainers", "Get a container", single),
		to("PATCH /v1/containers/{container}", "SetContainer", "Change parameters", without("fields"), adjust(patch("spec"))),
		to("DELETE /v1/containers/{container}", "DestroyContainer", "Destroy a container", without("timeout_ns")),
		to("POST /v1/containers/{container}/start", "StartContainer", "Start a container", without("force", "timeout_ns")),
		to("POST /v1/containers/{container}/stop", "StopContainer", "Stop a container"),
		to("POST /v1/containers/{container}/migrate", "Migrate", "Migrate a container"),
		to("GET /v1/containers/{container}/check", "CheckContainer", "List what blocks a live migration"),
		to("GET /v1/containers/{container}/placement", "ExplainPlacement", "Explain the placement"),
		to("GET /v1/containers/{container}/usage", "GetUsageHistory", "Get recent load"),
		to("GET /v1/containers/{container}/console", "ConsoleLog", "Get the console log"),
		to("GET /v1/containers/{container}/watch", "WatchContainer", "Follow a container"),
		to("POST /v1/containers/{container}/exec", "Exec", "Run a command", custom(execute)),
		to("GET /v1/containers/{container}/terminal", "Exec", "Open a shell over a WebSocket", custom(terminal)),

		to("POST /v1/containers/{container}/suspend", "SuspendContainer", "Suspend a container"),
		to("POST /v1/containers/{container}/snapshots", "CreateContainerSnapshot", "Create a snapshot", without("no_memory")),
		to("POST /v1/containers/{container}/snapshots/{snapshot}/restore", "RestoreContainerSnapshot", "Restore a snapshot", without("description", "memory")),
		to("DELETE /v1/containers/{container}/snapshots/{snapshot}", "DeleteContainerSnapshot", "Delete a snapshot", without("description", "memory", "no_memory")),
		to("POST /v1/containers/{container}/clone", "Clone", "Clone a container", adjust(startOnBoot)),
		to("POST /v1/containers/{container}/export", "Backup", "Download a backup", custom(download)),
		to("POST /v1/containers/{container}/backup", "BackupToRepository", "Back up to a repository", without("schedule")),
		to("PUT /v1/containers/{container}/backup-schedule", "SetBackupSchedule", "Set the backup schedule"),
		to("GET /v1/containers/{container}/tasks/{task}/watch", "WatchTask", "Follow a task"),
		to("POST /v1/containers/{container}/cancel", "CancelTask", "Cancel the open task"),
		to("GET /v1/default-layout", "GetDefaultLayout", "Get the default layout"),
		to("PUT /v1/default-layout", "SetDefaultLayout", "Set the default layout"),
		to("GET /v1/default-network", "GetDefaultNetwork", "Get the network of new containers"),
		to("PUT /v1/default-network", "SetDefaultNetwork", "Set the network of new containers"),

		to("GET /v1/networks", "ListNetworks", "List networks", without("name")),
		to("POST /v1/networks", "CreateNetwork", "Create a network"),
		to("GET /v1/networks/{network}", "ListNetworks", "Get a network", single),
		to("PATCH /v1/networks/{network}", "SetNetwork", "Change a network"),
		to("DELETE /v1/networks/{network}", "RemoveNetwork", "Remove a network"),
		to("GET /v1/forwards", "ListForwards", "List forwarded ports", without("network")),
		to("GET /v1/networks/{network}/forwards", "ListForwards", "List a network's forwarded ports"),
		to("POST /v1/networks/{network}/forwards", "AddForward", "Forward a port to a container"),
		to("DELETE /v1/networks/{network}/forwards/{port}", "RemoveForward", "Stop forwarding a port"),

		to("GET /v1/migrations", "ListMigrations", "List migrations"),
		to("GET /v1/migrations/{id}", "WatchMigration", "Get a migration", single),
		to("GET /v1/migrations/{id}/watch", "WatchMigration", "Follow a migration"),
		to("GET /v1/migration-limits", "GetMigrationLimits", "Get the migration limits"),
		to("PATCH /v1/migration-limits", "SetMigrationLimits", "Change the migration limits"),
		to("GET /v1/jobs", "ListJobs", "List jobs", without("id")),
		to("GET /v1/jobs/{kind}/{number}", "ListJobs", "Get a job", single),
		to("POST /v1/jobs/{kind}/{number}/cancel", "CancelJob", "Cancel a job"),

		to("GET /v1/rebalance", "RebalanceStatus", "Get rebalancing settings and plans"),
		to("PATCH /v1/rebalance", "SetRebalance", "Change rebalancing settings", without("fields"), adjust(patch("settings"))),
		to("POST /v1/rebalance", "Rebalance", "Rebalance now"),
		to("POST /v1/plans", "ProposeRebalance", "Make a rebalancing plan for approval"),
		to("POST /v1/plans/{id}/approve", "ControlPlan", "Approve a plan", with("action", "approve")),
		to("POST /v1/plans/{id}/stop", "ControlPlan", "Stop a plan", with("action", "stop")),
		to("GET /v1/ha", "GetHA", "Get the state of high availability"),
		to("PUT /v1/ha", "SetHA", "Arm or disarm failover"),

		to("GET /v1/masters", "ListMasters", "List masters"),
		to("DELETE /v1/masters/{id}", "RemoveMaster", "Remove a master", without("keep_identity")),
		to("POST /v1/leader/step-down", "StepDown", "Hand over the leadership"),
		to("GET /v1/authorities", "ListAuthorities", "List certificate authorities"),
		to("GET /v1/users", "ListUsers", "List users"),
		to("PATCH /v1/users/{user}", "SetUserRole", "Change a role", recordOnly),
		to("DELETE /v1/users/{user}", "RemoveUser", "Remove a user"),
		to("GET /v1/audit", "ReadAudit", "Read the audit log"),
		to("GET /v1/tokens", "ListAPITokens", "List API tokens"),
		to("POST /v1/tokens", "CreateAPIToken", "Create an API token", without("hash"), custom(createToken)),
		to("DELETE /v1/tokens/{id}", "RevokeAPIToken", "Revoke an API token"),
		to("GET /v1/session", "GetCaller", "Get the caller and role"),
		to("POST /v1/session", "Login", "Exchange a login link for a cookie", without("hash"), custom(login)),
		to("DELETE /v1/session", "RevokeAPIToken", "Revoke the token of this request", without("id"), custom(logout)),
	}
}

// text marks a bytes field that is shown as a string.
var text = reflect.TypeFor[string]()

// embedded has the type of what each bytes field holds as JSON. A field `x_json` appears as `x`. A field `json` is the object itself, or
// its `items` if it is a list, or its `spec` in a request.
var embedded = map[string]reflect.Type{
	"APITokenResponse.json":             reflect.TypeFor[cluster.APITokenInfo](),
	"CheckContainerResponse.json":       reflect.TypeFor[[]cluster.Blocker](),
	"CloneRequest.spec_json":            reflect.TypeFor[cluster.Spec](),
	"ConsoleLogResponse.data":           text,
	"ContainerResponse.json":            reflect.TypeFor[cluster.Container](),
	"ContainerResponse.load_json":       reflect.TypeFor[cluster.Load](),
	"ContainerResponse.usage_json":      reflect.TypeFor[cluster.Usage](),
	"ContainerResponse.why_json":        reflect.TypeFor[cluster.Placement](),
	"CreateBatchRequest.spec_json":      reflect.TypeFor[cluster.Spec](),
	"CreateContainerRequest.spec_json":  reflect.TypeFor[cluster.Spec](),
	"CreateNetworkRequest.json":         reflect.TypeFor[cluster.NetworkDef](),
	"ExplainPlacementResponse.json":     reflect.TypeFor[cluster.Placement](),
	"ForwardResponse.json":              reflect.TypeFor[cluster.ForwardStatus](),
	"GetOperationResponse.json":         reflect.TypeFor[cluster.Operation](),
	"GetUsageHistoryResponse.json":      reflect.TypeFor[[]cluster.LoadSample](),
	"HAStatusResponse.json":             reflect.TypeFor[cluster.HAStatus](),
	"JobResponse.json":                  reflect.TypeFor[cluster.Job](),
	"ListAPITokensResponse.json":        reflect.TypeFor[[]cluster.APITokenInfo](),
	"ListAuthoritiesResponse.json":      reflect.TypeFor[[]cluster.AuthorityInfo](),
	"ListMastersResponse.json":          reflect.TypeFor[[]cluster.MasterInfo](),
	"ListUsersResponse.json":            reflect.TypeFor[[]cluster.User](),
	"MaintenanceResponse.json":          reflect.TypeFor[cluster.MaintenanceStatus](),
	"MigrationResponse.json":            reflect.TypeFor[cluster.Migration](),
	"NetworkResponse.json":              reflect.TypeFor[cluster.NetworkStatus](),
	"NodeResponse.gossip_json":          reflect.TypeFor[cluster.Gossip](),
	"NodeResponse.json":                 reflect.TypeFor[cluster.Node](),
	"NodeResponse.live_json":            reflect.TypeFor[cluster.NodeLive](),
	"OverviewResponse.json":             reflect.TypeFor[cluster.Overview](),
	"PlanResponse.json":                 reflect.TypeFor[cluster.Plan](),
	"ReadAuditResponse.records_json":    reflect.TypeFor[[]audit.Record](),
	"ReadAuditResponse.reports_json":    reflect.TypeFor[[]audit.Report](),
	"RebalanceStatusResponse.json":      reflect.TypeFor[cluster.RebalanceStatus](),
	"RollingResponse.json":              reflect.TypeFor[cluster.Rolling](),
	"SetContainerRequest.spec_json":     reflect.TypeFor[cluster.Spec](),
	"SetRebalanceRequest.settings_json": reflect.TypeFor[cluster.Rebalance](),
	"StatusResponse.json":               reflect.TypeFor[cluster.Status](),
	"TaskStatus.containers_json":        reflect.TypeFor[cluster.Container](),
	"TaskStatus.data":                   text,
	"TemplateResponse.json":             reflect.TypeFor[cluster.Template](),
	"UserResponse.json":                 reflect.TypeFor[cluster.User](),
	"VerifyResponse.json":               reflect.TypeFor[[]cluster.Finding](),
	"WatchEventsResponse.json":          reflect.TypeFor[[]cluster.Event](),
}

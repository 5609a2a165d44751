// Package rpcerr defines the errors of the master and their gRPC codes.
package rpcerr

import (
	"context"
	"errors"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/vzcluster/vzcluster/internal/diag"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// NotFound makes the error about an object that does not exist.
func NotFound(format string, args ...any) error {
	why := diag.Say(cluster.CodeUnknownObject, format, args...)
	return diag.Status(codes.NotFound, why.Text, why.Diagnostic).Err()
}

// Invalid makes the error about a request that could never be carried out.
func Invalid(what, got, why, do string) error {
	return ToStatus(&cluster.InvalidError{What: what, Got: got, Why: why, Do: do})
}

// ToStatus gives every error the code that proto/cluster.proto documents.
func ToStatus(err error) error {
	if err == nil {
		return nil
	}
	var inv *cluster.InvalidError
	switch _, isStatus := status.FromError(err); {
	case errors.As(err, &inv):
		return diag.Status(codes.InvalidArgument, inv.Error(), diag.Of(err)).Err()
	case isStatus:
		return err
	case errors.Is(err, store.ErrUnknown):
		return status.Error(codes.Unknown, "the outcome is not known: the masters lost their leader or quorum while it was being stored; retry with the same operation key")
	case errors.Is(err, store.ErrNotLeader), errors.Is(err, store.ErrStopped):
		return NoLeader("it was lost during the call")
	case errors.Is(err, store.ErrConflict):
		return status.Error(codes.Aborted, "too many changes of the same objects at the same time; nothing was changed, try again")
	case errors.Is(err, store.ErrTooLarge):
		return status.Error(codes.InvalidArgument, "the request is larger than the store takes; nothing was changed")
	case errors.Is(err, context.DeadlineExceeded):
		return status.Error(codes.DeadlineExceeded, "the masters did not agree in time: no quorum?; ask for the outcome with the operation key")
	case errors.Is(err, context.Canceled):
		return status.Error(codes.Canceled, "cancelled")
	}
	return diag.Status(codes.Internal, err.Error(), diag.Of(err)).Err()
}

func Denied(format string, args ...any) error {
	return status.Errorf(codes.PermissionDenied, format, args...)
}

// NoLeader is the answer while nobody leads.
func NoLeader(why string) error {
	return status.Errorf(codes.Unavailable, "no leader: %s; nothing was changed, try again in some seconds", why)
}

func UnknownNode(name string) error {
	return diag.Mark(cluster.CodeUnknownObject, cluster.NodeRef(name), NotFound("node %q: unknown; 'node list' shows the nodes", name))
}

func UnknownContainer(name string) error {
	return diag.Mark(cluster.CodeUnknownObject, cluster.ContainerRef(name), NotFound("container %q: unknown; 'list -a' shows the containers", name))
}

// UnknownNetwork is NOT_FOUND for a network.
func UnknownNetwork(name string) error {
	return diag.Mark(cluster.CodeUnknownObject, cluster.Ref{Kind: "network", Name: name},
		NotFound("network %q: unknown; 'network list' shows the networks, 'network create' adds one", name))
}

// UnknownSecurityGroup is NOT_FOUND for a security group.
func UnknownSecurityGroup(name string) error {
	return diag.Mark(cluster.CodeUnknownObject, cluster.SecurityGroupRef(name),
		NotFound("security group %.80q: unknown; 'security-group list' shows the groups, 'security-group create' adds one", name))
}

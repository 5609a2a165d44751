// Command terraform-provider-vzcluster is the provider for OpenTofu and Terraform, which start it themselves. See docs/opentofu.md.
package main

import (
	"context"
	"log"

	"github.com/hashicorp/terraform-plugin-framework/providerserver"

	"github.com/vzcluster/vzcluster/terraform-provider-vzcluster/internal/provider"
)

func main() {
	if err := providerserver.Serve(context.Background(), provider.New, providerserver.ServeOpts{Address: provider.Address}); err != nil {
		log.Fatal(err)
	}
}

// Command openapi prints the OpenAPI document. The web page's types are generated from it.
package main

import (
	"log"
	"os"

	"github.com/vzcluster/vzcluster/pkg/master/internal/rest"
)

func main() {
	doc, err := rest.Document()
	if err == nil {
		_, err = os.Stdout.Write(doc)
	}
	if err != nil {
		log.Fatal(err)
	}
}

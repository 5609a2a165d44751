package main

import (
	"errors"
	"fmt"
	"net"

	"github.com/spf13/pflag"

	"github.com/vzcluster/vzcluster/pkg/master"
)

// httpOptions are the flags of the REST API and the web page.
type httpOptions struct {
	listen string
	master.HTTPConfig
}

func (o *httpOptions) flags(f *pflag.FlagSet) {
	f.StringVar(&o.listen, "http-listen", "", "HOST:PORT of the REST API and the web page, over TLS; usually port 7743 (default: none)")
	f.StringVar(&o.Advertise, "http-advertise", "", "HOST:PORT of the web page as browsers reach it (default: --http-listen, with the host of --advertise if it names none)")
	f.StringVar(&o.CertFile, "http-cert", "", "file of the HTTPS certificate chain, PEM; read again when it changes (default: the cluster's authority signs one)")
	f.StringVar(&o.KeyFile, "http-key", "", "file of the key of --http-cert")
	f.IntVar(&o.Rate, "http-rate", master.DefaultHTTPRate, "how many HTTP requests a second one client address may send")
}

// open listens. Without --http-listen it returns nil.
func (o *httpOptions) open() (_ *master.HTTPConfig, err error) {
	if o.listen == "" {
		if o.Advertise+o.CertFile+o.KeyFile != "" {
			return nil, errors.New("--http-advertise, --http-cert and --http-key need --http-listen")
		}
		return nil, nil
	}
	if o.Listener, err = net.Listen("tcp", o.listen); err != nil {
		return nil, fmt.Errorf("--http-listen: %w", err)
	}
	return &o.HTTPConfig, nil
}

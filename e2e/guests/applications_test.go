package guests

// applications are brokers, stores and further web servers. None is left with a peer outside the lab.
var applications = []service{
	{
		// A job is printed when the queue no longer lists it.
		"cups", "cups,cups-client", "cups",
		`sed -i 's/^Listen localhost:631/Port 631\nServerAlias */; s/^Browsing.*/Browsing No/; s/^<Location \/>/&\nAllow all/' /etc/cups/cupsd.conf
		echo FileDevice Yes >>/etc/cups/cups-files.conf; systemctl start cups; lpadmin -p paper -v file:/dev/null -o printer-is-shared=true -E`,
		`echo page | lp -h $IP -d paper
		` + eventually(`lpstat -h $IP -o paper >queue && test ! -s queue`),
	},
	{
		"mosquitto", "mosquitto,mosquitto-clients", "mosquitto", `printf 'listener 1883\nallow_anonymous true\n' >/etc/mosquitto/conf.d/test.conf`,
		`mark=$(date +%s%N); mosquitto_pub -h $IP -q 2 -r -t topic -m $mark; mosquitto_sub -h $IP -t topic -C 1 -W 60 | grep -x $mark`,
	},
	{
		"rabbitmq", "rabbitmq-server,amqp-tools", "rabbitmq-server",
		`echo 'loopback_users = none' >/etc/rabbitmq/rabbitmq.conf; echo NODENAME=rabbit@localhost >>/etc/rabbitmq/rabbitmq-env.conf`,
		`mark=$(date +%s%N); amqp-declare-queue -s $IP -d -q queue; amqp-publish -s $IP -p -r queue -b $mark
		` + eventually(`amqp-get -s $IP -q queue | grep -x $mark`),
	},
	{
		// Its folder grows, and each scan must find the new file.
		"syncthing", "syncthing", "syncthing@sharer",
		`useradd -m sharer; runuser -u sharer -- syncthing generate --skip-port-probing; cd /home/sharer; install -d -o sharer -m 777 Sync
		sed -i -E 's/<(globalAnnounce|localAnnounce|relays|nat|crashReporting)Enabled>true/<\1Enabled>false/; s/<urAccepted>0/<urAccepted>-1/; s/<autoUpgradeIntervalH>[0-9]*/<autoUpgradeIntervalH>0/
			s/127.0.0.1:8384/0.0.0.0:8384/; s/<apikey>[^<]*/<apikey>key/; s,<listenAddress>default,<listenAddress>tcp://:22000,' .local/state/syncthing/config.xml
		systemd-run -u filler sh -c 'n=0; while sleep 0.5; do echo >/home/sharer/Sync/$$((n += 1)); done'`,
		`api() { curl -fsS -m 60 -H X-API-Key:key -X $1 "http://$IP:8384/rest/db/$2?folder=default"; }; files() { api GET status | grep localFiles | tr -dc 0-9; }
		before=$(files); ` + eventually(`api POST scan && test $(files) -gt $before`),
	},
	{"lighttpd", "lighttpd", "lighttpd", `sed -i '/use-ipv6/d; s/^server.port .*/server.port = 88/' /etc/lighttpd/lighttpd.conf; echo ok >/var/www/html/index.html`, get("88")},
	{
		"varnish", "varnish", "varnish", `echo 'vcl 4.1; backend default none; sub vcl_recv { return (synth(200)); }' >/etc/varnish/default.vcl`,
		get("6081"),
	},
	{
		"slapd", "slapd,ldap-utils", "slapd",
		`install -d -o openldap /var/lib/corpus; systemctl start slapd
		printf '%s\n' 'dn: olcDatabase=mdb,cn=config' 'objectClass: olcMdbConfig' 'olcDatabase: mdb' 'olcDbDirectory: /var/lib/corpus' \
			'olcSuffix: o=corpus' 'olcRootDN: cn=admin,o=corpus' 'olcRootPW: secret' | ldapadd -QY EXTERNAL -H ldapi:///
		printf 'dn: o=corpus\nobjectClass: organization\n' | ldapadd -xD cn=admin,o=corpus -w secret -H ldapi:///`,
		`mark=$(date +%s%N); printf "dn: ou=$mark,o=corpus\nobjectClass: organizationalUnit\n" | ldapadd -xD cn=admin,o=corpus -w secret -H ldap://$IP
		ldapsearch -xD cn=admin,o=corpus -w secret -H ldap://$IP -b ou=$mark,o=corpus | grep -x "ou: $mark"`,
	},
	{
		"rsync", "rsync", "rsync", `install -d -o nobody /srv/drop; printf 'reverse lookup = no\n[drop]\npath = /srv/drop\nread only = no\n' >/etc/rsyncd.conf`,
		`head -c 300000 /dev/urandom >sent; rsync -IW --bwlimit 100 sent $IP::drop; rsync -IW $IP::drop/sent back; cmp sent back`,
	},
	{
		// It scrapes itself, and must have a sample from after the request began.
		"prometheus", "prometheus", "prometheus",
		`echo '{global: {scrape_interval: 1s}, scrape_configs: [{job_name: own, static_configs: [{targets: ["127.0.0.1:9090"]}]}]}' >/etc/prometheus/prometheus.yml`,
		`since=$(date +%s); ` + eventually(`curl -fsS -m 60 http://$IP:9090/api/v1/query -d "query=timestamp(up==1)>$since" | grep '"value"'`),
	},
	{
		"etcd", "etcd-server,etcd-client", "etcd", `printf 'ETCD_%s_CLIENT_URLS=http://0.0.0.0:2379\n' LISTEN ADVERTISE >>/etc/default/etcd`,
		`mark=$(date +%s%N); ctl="etcdctl --endpoints $IP:2379 --dial-timeout 60s --command-timeout 60s"; $ctl put key $mark; $ctl get key | grep -x $mark`,
	},
	{"caddy", "caddy", "caddy", `printf '{\nauto_https off\n}\n:89 {\nrespond ok\n}\n' >/etc/caddy/Caddyfile`, get("89")},
	{"tomcat", "tomcat10", "tomcat10", "", get("8080")},
}

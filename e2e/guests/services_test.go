package guests

// service is one of Debian's, run by its stock unit. Programs in Node.js, Java, Go and Python have none, and run as transient units.
type service struct {
	name, packages, unit string
	setup                string // in the guest: listen on the network, make an account
	request              string // in the client, with bash: opens at least one new connection to $IP, and fails on any error
}

func get(port string) string {
	return `curl -fsS --fail-early -m 60 -H 'Connection: close' "http://$IP:` + port + `/?[1-20]"`
}

// A group of services shares a guest.
type group struct {
	name, suite string
	services    []service
}

var groups = []group{{"common", "bookworm", commonServices}, {"network", "trixie", networkServices}, {"applications", "trixie", applications}}

var commonServices = []service{
	{
		// The save takes hours, so every move finds the child with the memory that it shares.
		"redis", "redis-server", "redis-server",
		`printf 'bind 0.0.0.0\nprotected-mode no\nenable-debug-command yes\nrdb-key-save-delay 100000\nsave ""\n' >>/etc/redis/redis.conf
		systemctl start redis-server; redis-cli debug populate 200000 key 1000; redis-cli bgsave`,
		`redis-cli -e -h $IP incr n && redis-cli -h $IP info persistence | grep rdb_bgsave_in_progress:1`,
	},
	{
		"postgresql", "postgresql", "postgresql",
		`cd /etc/postgresql/*/main; echo "listen_addresses = '*'" >>postgresql.conf; echo 'host all all samenet trust' >>pg_hba.conf
		systemctl start postgresql; runuser -u postgres -- pgbench -iq`,
		`pgbench -h $IP -U postgres -nC -t 10 postgres`,
	},
	{
		"pgbouncer", "pgbouncer,postgresql", "pgbouncer",
		`cd /etc/pgbouncer; echo '"postgres" ""' >userlist.txt
		sed -i 's/^listen_addr.*/listen_addr = */; s/^auth_type.*/auth_type = trust/; s/^\[databases\]/&\npostgres = host=\/run\/postgresql/' pgbouncer.ini`,
		`psql -h $IP -p 6432 -U postgres -Atc 'select pg_sleep(0.5), 6 * 7' | grep 42`,
	},
	{
		"mariadb", "mariadb-server", "mariadb",
		`printf '[mysqld]\nbind-address=0.0.0.0\nskip-name-resolve\n' >/etc/mysql/mariadb.conf.d/99-test.cnf; systemctl start mariadb
		mariadb -e 'create database d; create table d.t (n serial); create user u; grant all on d.* to u'`,
		`mariadb -h $IP -u u d -e 'insert into t values (); select count(*) from t'`,
	},
	{"nginx", "nginx", "nginx", "", get("80")},
	{"apache2", "apache2", "apache2", "sed -i s/80/85/ /etc/apache2/ports.conf /etc/apache2/sites-available/000-default.conf", get("85")},
	{
		"haproxy", "haproxy", "haproxy",
		`printf 'listen front\n bind :81\n server back 127.0.0.1:82 check\nfrontend back\n bind 127.0.0.1:82\n http-request return status 200\n' >>/etc/haproxy/haproxy.cfg`,
		get("81"),
	},
	{
		"memcached", "memcached", "memcached", `sed -i '/^-l/d' /etc/memcached.conf`,
		`exec 3<>/dev/tcp/$IP/11211; printf 'set k 0 0 5\r\nvalue\r\nget k\r\nquit\r\n' >&3; grep value <&3`,
	},
	{
		"postfix", "postfix", "postfix", `postconf myhostname=mail.test mydestination=mail.test smtpd_peername_lookup=no`,
		`echo hello | curl -sS -m 60 smtp://$IP/client.test --mail-from a@client.test --mail-rcpt root@mail.test -T -`,
	},
	{
		// Without recursion it asks nobody outside. It needs a zone: BIND answers only three queries a second for its version.
		"bind9", "bind9,bind9-dnsutils", "named",
		`echo 'options { directory "/var/cache/bind"; recursion no; dnssec-validation no; };' >/etc/bind/named.conf.options
		echo 'zone "corpus.test" { type primary; file "/etc/bind/db.corpus"; };' >>/etc/bind/named.conf.local
		printf '@ 60 %s\n' 'SOA @ root 1 1h 1h 1w 60' 'NS @' 'A 192.0.2.1' >/etc/bind/db.corpus`,
		`for how in tcp notcp; do dig +$how +short +tries=1 +time=60 @$IP corpus.test | grep -Fx 192.0.2.1; done`,
	},
	{
		"openssh", "openssh-server", "ssh", `useradd -m -p '' user; echo PermitEmptyPasswords yes >/etc/ssh/sshd_config.d/test.conf`,
		`ssh -n -oBatchMode=yes -oStrictHostKeyChecking=no user@$IP id`,
	},
	{"nodejs", "nodejs", "node", `systemd-run -u node node -e 'require("http").createServer((q, r) => r.end("ok")).listen(83)'`, get("83")},
	{
		"jvm", "default-jdk-headless", "java",
		`echo 'class S { public static void main(String[] a) throws Exception {
			var s = com.sun.net.httpserver.HttpServer.create(new java.net.InetSocketAddress(84), 128);
			s.createContext("/", x -> { x.sendResponseHeaders(200, -1); x.close(); }); s.start(); } }' >/S.java
		systemd-run -u java java -Xmx128m /S.java`,
		get("84"),
	},
	{
		"php-fpm", "php-fpm,libfcgi-bin", "php*-fpm",
		`sed -i 's/^listen = .*/listen = 9000/' /etc/php/*/fpm/pool.d/www.conf; echo '<?php echo md5("a");' >/srv/a.php; touch -d yesterday /srv/a.php
		systemctl start $(basename /lib/systemd/system/php*-fpm.service)`,
		`for i in 1 2 3; do env -i SCRIPT_FILENAME=/srv/a.php REQUEST_METHOD=GET cgi-fcgi -bind -connect $IP:9000 </dev/null | grep 0cc175b9c0f1; sleep 0.02; done`,
	},
	{
		// A session lasts some seconds, so that a move finds its file open.
		"samba", "samba,smbclient,socat", "smbd",
		`printf '[share]\npath = /srv/share\nguest ok = yes\nread only = no\n' >>/etc/samba/smb.conf; install -d -o nobody /srv/share`,
		`head -c 100000 /dev/urandom >sent; (cat sent; sleep 2; cat sent) | smbclient -N -t 60 //127.0.0.1/share -c 'put - file'
		smbclient -N -t 60 //127.0.0.1/share -c 'get file back; del file'; cat sent sent | cmp - back`,
	},
	{"go", "", "go", "systemd-run -u go /server", get("86")},
	{
		// Its database stays open. SQLite refuses to write to one that has another inode number by now.
		"sqlite", "python3", "sqlite",
		`printf '%s\n' 'import http.server, sqlite3' 'db = sqlite3.connect("/srv/a.db", isolation_level=None); db.execute("create table t (n)")' \
			'class H(http.server.BaseHTTPRequestHandler):' ' def do_GET(h): db.execute("insert into t values (1)"); h.send_response_only(204); h.end_headers()' \
			'http.server.socketserver.TCPServer(("", 87), H).serve_forever()' >/srv/app.py
		systemd-run -u sqlite python3 /srv/app.py`,
		get("87"),
	},
	{
		"openvpn", "openvpn,iputils-ping", "openvpn-server@vpn", vpn("server", `ifconfig 172.30.0.1 172.30.0.2\nroute 172.31.0.0 255.255.0.0`),
		`for i in 1 2 3 4 5; do ping -c 1 -W 60 -I 172.31.0.2 172.30.0.1; sleep 0.02; done`,
	},
}

// vpn configures one end of a tunnel with a fixed key.
func vpn(role, settings string) string {
	return `cd /etc/openvpn/` + role + `; printf "dev tun\ncipher AES-256-CBC\nsecret key\n` + settings + `\n" >vpn.conf
	{ echo -----BEGIN OpenVPN Static key V1-----; seq -f %032g 16; echo -----END OpenVPN Static key V1-----; } >key`
}

// createArgs has what a service needs of both containers.
var createArgs = map[string]string{"openvpn": "--device=tun"}

// clientSetup runs in the client before a service's first request.
var clientSetup = map[string]string{
	// Whatever -t says, smbclient gives connect() 5 s, and all services together can pause for longer. The relay connects once, and waits
	// as the other clients do. Nothing changes the 20 s that it gives the negotiation: a pause on a loaded machine can be longer.
	"samba":    "systemd-run -u samba-relay socat TCP-LISTEN:445,bind=127.0.0.1,fork TCP:$IP:445,connect-timeout=60",
	"krb5-kdc": realm("$IP"),
	"openvpn":  vpn("client", `ifconfig 172.30.0.2 172.30.0.1\nremote $IP`) + "\nip addr add 172.31.0.2 dev lo; systemctl start openvpn-client@vpn",
}

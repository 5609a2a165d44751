package guests

// networkServices are those of a mail host, a router or a name server. None is left with a peer outside the lab.
var networkServices = []service{
	{
		// The lab's nodes cannot keep an image's device number, so its mail is in a directory that they share: see TestDovecot.
		"dovecot", "dovecot-imapd,python3", "dovecot", dovecotSetup,
		`python3 -c "import imaplib, time
sessions = [imaplib.IMAP4('$IP', timeout=60) for _ in range(2)]
for s in sessions: s.login('reader', 'secret'); before = int(s.select()[1][0])
for _ in range(15):
	answer = sessions[0].append('INBOX', None, None, b'Subject: a\r\n\r\nb\r\n'); assert answer[0] == 'OK', answer
	assert sessions[1].noop()[0] == 'OK'; time.sleep(.2)
assert int(sessions[1].response('EXISTS')[1][-1]) == before + 15"`,
	},
	{
		// A datagram to port 9 must appear in its log.
		"ulogd2", "ulogd2,nftables,socat", "ulogd2",
		`nft 'table inet corpus { chain in { type filter hook input priority 0; udp dport 9 log group 0 drop; }; }'` + publish("9001", "cat /var/log/ulog/syslogemu.log"),
		`count() { socat -t 60 - TCP:$IP:9001 </dev/null | grep -c DPT=9; }; before=$(count || true); echo >/dev/udp/$IP/9
		` + eventually(`test $(count) -gt $before`),
	},
	{
		"rsyslog", "rsyslog,socat", "rsyslog",
		`printf '%s\n' 'module(load="imtcp")' 'input(type="imtcp" port="514")' 'local3.* /var/log/remote' >/etc/rsyslog.d/test.conf; systemctl try-restart rsyslog` +
			publish("9002", "tail /var/log/remote"),
		`mark=$(date +%s%N); logger -T -n $IP -P 514 -p local3.info $mark
		` + eventually(`socat -t 60 - TCP:$IP:9002 </dev/null | grep $mark`),
	},
	{
		// It follows a log to which the client writes, and must ban each address.
		"fail2ban", "fail2ban,nftables,socat", "fail2ban",
		`cd /etc/fail2ban; printf '[Definition]\nfailregex = bad <ADDR>\n' >filter.d/corpus.conf; touch /var/log/logins
		printf '[sshd]\nenabled = false\n[corpus]\nenabled = true\nbackend = auto\nlogpath = /var/log/logins\nmaxretry = 1\nbantime = 1d\n' >jail.local` +
			publish("9003", "cat >>/var/log/logins; nft list table inet f2b-table"),
		`n=$(($(cat n || echo 0) + 1)); echo $n >n; bad=198.18.$((n / 250)).$((n % 250 + 1)); echo "$(date '+%F %T') bad $bad" | socat -t 60 - TCP:$IP:9003
		` + eventually(`socat -t 60 - TCP:$IP:9003 </dev/null | grep -wF $bad`),
	},
	{
		"chrony", "chrony", "chrony",
		`printf 'local stratum 8\nallow all\ndriftfile /var/lib/chrony/chrony.drift\n' >/etc/chrony/chrony.conf; echo 'DAEMON_OPTS="-x -F 1"' >/etc/default/chrony
		mkdir -p /etc/systemd/system/chrony.service.d; printf '[Unit]\nConditionCapability=\n' >/etc/systemd/system/chrony.service.d/guest.conf; systemctl daemon-reload`,
		`chronyd -Q -t 60 "server $IP iburst maxsamples 1 maxdelay 60" "pidfile $PWD/pid" "maxdistance 60"`,
	},
	{
		"dnsmasq", "dnsmasq,bind9-dnsutils", "dnsmasq", `printf 'port=5301\nno-resolv\nhost-record=corpus.test,192.0.2.1\ninterface=eth0\n' >/etc/dnsmasq.d/test.conf`,
		lookUp("5301"),
	},
	{
		"unbound", "unbound,bind9-dnsutils", "unbound",
		`cd /etc/unbound/unbound.conf.d; rm -f root-auto-trust-anchor-file.conf
		printf '%s\n' server: 'interface: 0.0.0.0@5302' 'access-control: 10.0.0.0/8 allow' 'local-zone: . static' 'local-data: "corpus.test A 192.0.2.1"' >test.conf`,
		lookUp("5302"),
	},
	{
		"avahi", "avahi-daemon,bind9-dnsutils", "avahi-daemon", `sed -i 's/^#host-name=.*/host-name=corpus/; /^ratelimit/d' /etc/avahi/avahi-daemon.conf`,
		`dig +short +tries=1 +time=60 +noedns -p 5353 @$IP corpus.local | grep -Fx $IP`,
	},
	{
		"squid", "squid,python3", "squid",
		`printf '%s\n' 'http_access allow localnet' 'pinger_enable off' 'dns_nameservers 127.0.0.1' 'visible_hostname corpus.test' 'cache_mem 8 MB' \
			'cache_dir ufs /var/spool/squid 20 2 2' 'max_filedescriptors 1024' >/etc/squid/conf.d/test.conf; sed -i '/^http_access deny to_localhost/d' /etc/squid/squid.conf
		systemd-run -u origin python3 -m http.server -b 127.0.0.1 -d /etc 8000`,
		`curl -fsS --fail-early -m 60 -x $IP:3128 "http://127.0.0.1:8000/debian_version?[1-3]"`,
	},
	{
		// The client reaches the address that it holds.
		"keepalived", "keepalived,iputils-ping", "keepalived",
		`printf '%s\n' 'vrrp_instance corpus {' 'state MASTER' 'interface eth0' 'virtual_router_id 7' 'priority 200' 'virtual_ipaddress {' 10.77.9.9/16 } } >/etc/keepalived/keepalived.conf`,
		`ping -c 1 -W 60 10.77.9.9`,
	},
	{
		"proftpd", "proftpd-core", "proftpd", `useradd -m -s /bin/sh uploader; echo uploader:secret | chpasswd; printf 'DefaultAddress 0.0.0.0\nUseReverseDNS off\n' >/etc/proftpd/conf.d/test.conf`,
		`head -c 300000 /dev/urandom >sent; ftp="curl -sS -m 90 -u uploader:secret ftp://$IP/file"; $ftp --limit-rate 100k -T sent; $ftp | cmp - sent`,
	},
	{
		"snmpd", "snmpd,snmp", "snmpd", `printf 'agentaddress udp:161\nrocommunity corpus\n' >/etc/snmp/snmpd.conf`,
		`snmpwalk -v2c -c corpus -r 0 -t 60 $IP 1.3.6.1.2.1.2.2.1.2 | grep eth0`,
	},
	{
		"krb5-kdc", "krb5-kdc,krb5-admin-server,krb5-user", "krb5-kdc",
		realm("127.0.0.1") + `; rm -f /etc/krb5kdc/kdc.conf; kdb5_util create -s -P secret; kadmin.local addprinc -pw secret user`,
		`echo secret | kinit -c cache user`,
	},
	{
		"freeradius", "freeradius,freeradius-utils", "freeradius",
		`cd /etc/freeradius/3.0; printf 'client lab {\nipaddr = 10.77.0.0/16\nsecret = shared\n}\n' >>clients.conf
		sed -i '1i user Cleartext-Password := "secret"' mods-config/files/authorize`,
		`echo User-Name=user,User-Password=secret,Message-Authenticator=0x00 | radclient -r 1 -t 60 $IP auth shared >&2`,
	},
}

const dovecotSetup = `useradd reader; echo 'reader:{PLAIN}secret' >/etc/dovecot/users; install -d -o reader /mail/reader
	printf '%s\n' 'dovecot_config_version = 2.4.0' 'dovecot_storage_version = 2.4.0' 'protocols = imap' 'ssl = no' 'auth_allow_cleartext = yes' \
		'mail_driver = maildir' 'mail_path = ~/Maildir' 'passdb passwd-file {' 'passwd_file_path = /etc/dovecot/users' } \
		'userdb static {' 'fields {' 'uid = reader' 'gid = reader' 'home = /mail/reader' } } >/etc/dovecot/dovecot.conf`

// publish is a further line of a setup, for a service whose effects stay in its guest: a command answers on a port.
func publish(port, command string) string {
	return "\necho '" + command + "' >/srv/" + port + "; systemd-run -u answer-" + port + " socat -t 60 TCP-LISTEN:" + port + ",fork,reuseaddr 'EXEC:sh /srv/" + port + "'"
}

// eventually waits for what a service does after it has taken a request.
func eventually(condition string) string {
	return `until ` + condition + `; do test $SECONDS -lt 90; sleep 0.5; done`
}

func lookUp(port string) string {
	return `for how in tcp notcp; do dig +$how +short +tries=1 +time=60 -p ` + port + ` @$IP corpus.test | grep -Fx 192.0.2.1; done`
}

// realm configures Kerberos. Over TCP a client waits through a pause.
func realm(kdc string) string {
	return `printf '%s\n' [libdefaults] 'default_realm = TEST' 'udp_preference_limit = 1' 'dns_lookup_kdc = false' [realms] 'TEST = {' "kdc = ` + kdc + `" } >/etc/krb5.conf`
}

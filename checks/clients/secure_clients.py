"""Connects each client with mutual TLS and with each SASL mechanism over TLS, and prints a table.

The clients are the group members of clients.py. Each logs in as alice, whose ACLs allow one topic and the groups, and
must read all records. A member gets its settings from the environment, in the form that suits it:

    TLS_CA, TLS_KEYSTORE                        PEM files; the second one only for mutual TLS
    SASL_MECHANISM, SASL_USER, SASL_PASSWORD    for OAUTHBEARER the password is the token
    LIBRDKAFKA_SETTINGS, JAVA_PROPERTIES        the same as a JSON object, and as the path of a file
"""

import argparse
import dataclasses
import json
import pathlib
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor

from certificates import Authority
from clients import PATIENCE, Client, Member, clients
from cluster import free_ports

MUTUAL = "mutual TLS"
MECHANISMS = ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", "OAUTHBEARER"]
LACKS = {("kcat", "OAUTHBEARER"), ("kafka-go", "OAUTHBEARER")}
PASSWORD = "alice-password"
RECORDS = 100
MODULES = "org.apache.kafka.common.security"


def broker_settings(authority: Authority, ports: list[int]) -> list[str]:
    settings = {
        "listeners": "NODES://127.0.0.1:{},SSL://127.0.0.1:{},SASL_SSL://127.0.0.1:{}".format(*ports),
        "listener.security.protocol.map": "NODES:PLAINTEXT,SSL:SSL,SASL_SSL:SASL_SSL",
        "inter.broker.listener.name": "NODES",
        "group.initial.rebalance.delay.ms": 0,
        "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "super.users": "User:ANONYMOUS",
        "ssl.keystore.location": authority.keystore("node"),
        "ssl.truststore.location": authority.truststore,
        "ssl.client.auth": "required",
        "ssl.principal.mapping.rules": "RULE:CN=(.*)/$1/",
        "sasl.enabled.mechanisms": ",".join(MECHANISMS),
        "sasl.oauthbearer.jwks.endpoint.url": authority.jwks.as_uri(),
        "listener.name.sasl_ssl.plain.sasl.jaas.config": f'{MODULES}.plain.PlainLoginModule required user_alice="{PASSWORD}";',
    }
    return [f"{key}={value}" for key, value in settings.items()]


def environment(authority: Authority, login: str) -> dict[str, str]:
    ca, protocol = str(authority.truststore), "SSL" if login == MUTUAL else "SASL_SSL"
    variables = {"TLS_CA": ca}
    librdkafka = {"security.protocol": protocol, "ssl.ca.location": ca}
    java = {"security.protocol": protocol, "ssl.truststore.type": "PEM", "ssl.truststore.location": ca}
    if login == MUTUAL:
        variables["TLS_KEYSTORE"] = own = str(authority.keystore("alice"))
        librdkafka |= {"ssl.key.location": own, "ssl.certificate.location": own}
        java |= {"ssl.keystore.type": "PEM", "ssl.keystore.location": own}
    else:
        variables |= {"SASL_MECHANISM": login, "SASL_USER": "alice", "SASL_PASSWORD": PASSWORD}
        librdkafka |= {"sasl.mechanism": login, "sasl.username": "alice", "sasl.password": PASSWORD}
        module = "plain.PlainLoginModule" if login == "PLAIN" else "scram.ScramLoginModule"
        java |= {"sasl.mechanism": login, "sasl.jaas.config": f'{MODULES}.{module} required username="alice" password="{PASSWORD}";'}
    if login == "OAUTHBEARER":
        token = authority.directory / "token"
        token.write_text(authority.token("alice"))
        variables["SASL_PASSWORD"] = token.read_text()
        variables["JAVA_TOOL_OPTIONS"] = f"-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls={token.as_uri()}"
        java |= {
            "sasl.jaas.config": f"{MODULES}.oauthbearer.OAuthBearerLoginModule required;",
            "sasl.login.callback.handler.class": f"{MODULES}.oauthbearer.OAuthBearerLoginCallbackHandler",
            "sasl.oauthbearer.token.endpoint.url": token.as_uri(),
        }
    properties = authority.directory / f"{login}.properties"
    properties.write_text("".join(f"{key}={value}\n" for key, value in java.items()))
    return variables | {"LIBRDKAFKA_SETTINGS": json.dumps(librdkafka), "JAVA_PROPERTIES": str(properties)}


def attempt(client: Client, login: str, variables: dict[str, str], port: int) -> str:
    if (client.name, login) in LACKS:
        return "–"
    options = {
        "kcat": [f"-X{key}={value}" for key, value in json.loads(variables["LIBRDKAFKA_SETTINGS"]).items()],
        "Kafka's console tools": ["--command-config", variables["JAVA_PROPERTIES"]],
    }
    command = ["env", *(f"{name}={value}" for name, value in variables.items()), *client.command, *options.get(client.name, [])]
    member = Member(dataclasses.replace(client, command=command), f"127.0.0.1:{port}", f"{client.name} {login}", "orders", "classic")
    deadline = time.monotonic() + PATIENCE
    while len(member.read) < RECORDS and member.process.poll() is None and time.monotonic() < deadline:
        time.sleep(0.05)
    member.process.kill()
    member.process.wait()
    if member.read == set(range(RECORDS)):
        return "yes"
    print(f"{client.name}, {login}: {member}", file=sys.stderr)
    return "NO"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--broker", required=True)
    parser.add_argument("--home", required=True, type=pathlib.Path, help="where checks/clients/run has built the clients")
    arguments = parser.parse_args()
    with tempfile.TemporaryDirectory() as directory:
        authority, ports = Authority(pathlib.Path(directory)), free_ports(3)
        overrides = [word for setting in broker_settings(authority, ports) for word in ("--override", setting)]
        node = subprocess.Popen([arguments.broker, "serve", "--data", f"{directory}/data", *overrides], stdout=subprocess.PIPE)

        def administer(words: str, given: str = "") -> None:
            command = [arguments.broker, *words.split(), "--bootstrap", f"127.0.0.1:{ports[0]}"]
            subprocess.run(command, input=given, text=True, stdout=subprocess.DEVNULL, check=True)

        try:
            assert node.stdout and node.stdout.readline().startswith(b"ready")
            administer("topic create orders")
            administer("produce orders", "".join(f"{number}\n" for number in range(RECORDS)))
            administer("user set alice", PASSWORD)
            administer("acl add --allow alice --operation Read --topic orders")
            administer("acl add --allow alice --operation Read --group *")
            logins = {login: environment(authority, login) for login in [MUTUAL, *MECHANISMS]}

            def row(client: Client) -> list[str]:
                return [client.name, *(attempt(client, login, logins[login], ports[1 if login == MUTUAL else 2]) for login in logins)]

            with ThreadPoolExecutor(4) as pool:
                rows = list(pool.map(row, clients(arguments.home.resolve())))
        finally:
            node.kill()
            node.wait()
    for cells in [["client", *logins], ["---"] * (1 + len(logins)), *rows]:
        print(f"| {' | '.join(cells)} |")
    sys.exit(any("NO" in cells for cells in rows))


if __name__ == "__main__":
    main()

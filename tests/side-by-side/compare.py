#!/usr/bin/env python3
"""Sends the same requests to kube-apiserver and to Hanse, and shows where the answers differ. README.md says how."""

import argparse, base64, collections, concurrent.futures, datetime, difflib, json, os, pathlib, re, shutil, signal, sys, tempfile
import threading, time, zlib

import yaml

sys.dont_write_bytecode = True
import entered, hook
from servers import Servers, free_ports, give_up, make_certificate, start_hanse, start_kubernetes

HERE = pathlib.Path(__file__).resolve().parent
WAIT_S = 15  # how long `until` and a new definition may take
LINES_MAX, COLUMNS_MAX = 40, 600  # of one difference, and of one of its lines
SAID_OF_FAILURES = ["status", "body.message", "headers.warning"]  # what is compared when one server refuses and one does not
VERDICTS = ["agree", "known", "differ", "no answer"]
PATCHES = {  # methods of steps that are none of HTTP
    "APPLY": "application/apply-patch+yaml",
    "JSONPATCH": "application/json-patch+json",
    "MERGE": "application/merge-patch+json",
    "STRATEGIC": "application/strategic-merge-patch+json",
}


class Loader(yaml.SafeLoader):
    """YAML in which a date is a text, as it is in JSON."""

    yaml_implicit_resolvers = {first: [(tag, regexp) for tag, regexp in resolvers if "timestamp" not in tag]
                               for first, resolvers in yaml.SafeLoader.yaml_implicit_resolvers.items()}


class Player:
    """Plays one scenario to one server."""

    def __init__(self, server, name, known, values, stranger):
        self.server, self.name, self.names, self.is_known, self.stranger = server, name, Names(server), below(known), stranger
        self.values = {"turn": 0, "half": "h" * 2**19, "megabyte": "m" * 2**20, **values}

    def play(self, scenario):
        """The answers to the steps as lines that can be compared."""
        for step in [{"POST /api/v1/namespaces": {"metadata": {"name": self.name}}}, *scenario.get("setup", [])]:
            answer = self.take(step)()
            if str(answer["status"])[0] != "2":
                return [[f"status: no answer: setup failed at {title(step)}: {answer['body']}"]] * len(scenario["steps"])
        answers = [self.names.replace(answer()) for answer in [self.take(step) for step in scenario["steps"]]]
        wanted = [below([*step.get("only", ["*"]), *SAID_OF_FAILURES]) for step in scenario["steps"]]
        return [[line for line in lines(answer) if is_wanted(line) and not self.is_known(line)]
                for is_wanted, answer in zip(wanted, answers)]

    def take(self, step):
        """Takes a step. What comes back gives its answer when it is called, so that a `later` one may take its time."""
        if step.get("later"):
            answers, begun = [], threading.Event()
            thread = threading.Thread(target=lambda: answers.append(self.send(step, begun)))
            thread.start()
            begun.wait(WAIT_S if "watch" in title(step) else 0.2)
            return lambda: thread.join() or answers[0]
        for _ in range(step.get("times", 1) - 1):
            self.send(step)
        end = time.time() + WAIT_S
        while True:
            answer = self.send(step)
            there = dict(line.split(": ", 1) for line in lines(answer))
            missing = {path: value for path, value in step.get("until", {}).items()
                       if there.get(path, "null") != json.dumps(value) and (value != "*" or path not in there)}
            if not missing or time.time() > end or "no answer" in str(answer["status"]):
                break
            time.sleep(0.1)
        if missing:
            answer["waited in vain for"] = missing
        self.values.update({name: json.loads(there.get(path, '"nothing"')) for name, path in step.get("save", {}).items()})
        time.sleep(step.get("pause", 0))
        return lambda: answer

    def send(self, step, begun=None):
        self.values["turn"] += 1
        method, path = title(step).split(" ", 1)
        body, kind = step[title(step)], step.get("type", PATCHES.get(method, "application/json"))
        if body is not None and not isinstance(body, bytes):
            body = self.fill(body if isinstance(body, str) else json.dumps(body)).encode()
        headers = json.loads(self.fill(json.dumps({**({"Content-Type": kind} if body is not None else {}), **step.get("headers", {})})))
        method, path = "PATCH" if method in PATCHES else method, self.fill(self.place(path))
        answer = self.server.ask(method, path, body, headers, self.stranger if step.get("stranger") else None, begun)
        if "/customresourcedefinitions" in path and method != "GET" and "dryRun" not in path:
            self.settle(answer)
        return answer

    def place(self, path):
        """A path without a slash in front is in the scenario's namespace: `configmaps/a`, `example.com/v1/boats`."""
        group, rest = re.match(r"([\w.-]+/v\d\w*/)?(.*)", path).groups()
        start = f"/apis/{group}" if group else "/api/v1/"
        return path if path.startswith("/") else f"{start}namespaces/{self.name}/{rest}"

    def fill(self, text):
        return re.sub(r"\$(\w+)", lambda match: str(self.values.get(match[1], match[0])), text)

    def settle(self, answer):
        """Upstream serves a definition, or a change of it, some time after it has answered."""
        end = time.time() + WAIT_S
        if answer["status"] == 201:
            spec = answer["body"]["spec"]
            for version in [version["name"] for version in spec["versions"] if version["served"]]:
                path = f"/apis/{spec['group']}/{version}/{spec['names']['plural']}"
                while self.server.ask("GET", path)["status"] != 200 and time.time() < end:
                    time.sleep(0.1)
        elif self.server.name != "hanse":
            time.sleep(1)


def title(step):
    """The request of a step: its one key with a space."""
    return next(key for key in step if " " in key)


class Names:
    """Replaces what differs between any two servers by a name of what it is: uids, times, versions, addresses."""

    UID = re.compile(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}")
    AGE = re.compile(r"(\d+[smhd]){1,2}")
    YEARS = re.compile(r"\d+y(\d+d)?")
    CERTIFICATE = re.compile("-----BEGIN CERTIFICATE-----.*-----END CERTIFICATE-----|LS0tLS1CRUdJTiBDRVJUSUZJQ0FURS[\\w+/=]+", re.DOTALL)
    GENERATED = re.compile(r"-[bcdfghjklmnpqrstvwxz2456789]{5}(?![\w-])|(?<=\.)(?=\d*[a-f])[0-9a-f]{16}(?![\w-])")  # of objects and events
    TIME = re.compile(r"(\d{4}-\d\d-\d\d)T\d\d:\d\d:\d\d(\.\d+)?Z")

    def __init__(self, server):
        now = datetime.datetime.now(datetime.timezone.utc)
        self.days = [(now + datetime.timedelta(days)).strftime("%Y-%m-%d") for days in (-1, 0, 1)]
        self.address = re.compile(re.escape(server.address) + r"|127\.0\.0\.1:\d+")
        self.uids, self.versions = {}, {}

    def replace(self, value, key=""):
        if isinstance(value, dict):
            uid, version = value.get("uid"), value.get("resourceVersion")
            if isinstance(uid, str) and isinstance(value.get("name"), str):
                self.uids.setdefault(uid, value["name"])
            kept = {self.text(key): self.replace(value[key], key) for key in sorted(value, key=lambda key: (key != "metadata", key))}
            return {**kept, **({"resourceVersion": self.version(uid, version)} if version not in (None, "", "0") else {})}
        if isinstance(value, list):
            items = [self.replace(item, key) for item in value]
            return sorted(items, key=json.dumps) if key in ("managedFields", "causes") else items  # upstream's order is by chance
        if not isinstance(value, str):
            return value
        if key == "cells" and self.YEARS.fullmatch(value):  # the age of a date in a scenario, which grows after the recording
            return "<years>"
        hidden = value and key == "continue" or key == "cells" and self.AGE.fullmatch(value)
        return f"<{key}>" if hidden else self.text(value)

    def text(self, text):
        if len(text) > 9999:
            return f"<{len(text)} characters, {zlib.crc32(text.encode()):x}>"
        text = text.replace('"annotations": {"kcp.io/cluster": "root"}, ', "")  # in what a webhook tells
        text = self.CERTIFICATE.sub("<certificate>", self.address.sub("<server>", text))
        text = self.UID.sub(lambda match: f"<uid of {self.uids.get(match[0], 'something')}>", text)
        text = self.TIME.sub(lambda match: ("<time.6>" if match[2] else "<time>") if match[1] in self.days else match[0], text)
        text = self.GENERATED.sub("<generated>", re.sub(r"\bsystem:(masters|kcp:admin)\b", "<administrators>", text))
        text = re.sub(r"is invalid: \[.*\]$", "is invalid: [<causes>]", text, flags=re.DOTALL)
        text = re.sub(r'Invalid value: "\{.*\}": ', 'Invalid value: "<object>": ', text)
        return re.sub(r"\b\d+\b", "<version>", text) if re.search("resource ?version", text, re.I) else text

    def version(self, uid, version):
        """Of an object, whether this version of it is a new one."""
        if not isinstance(uid, str):
            return "<version>"
        last, self.versions[uid] = self.versions.get(uid), version
        return "<as before>" if last == version else "<new>"


def called(item):
    """What names an item of a list, be it an object, an event of a watch or a part of an object."""
    if "object" in item and "type" in item:
        return f"{item['type']} {item['object'].get('metadata', {}).get('name', '')}".strip()
    about = item.get("metadata") or item
    return next((about[key] for key in ("name", "type", "manager") if about.get(key)), None)


def lines(value, path=""):
    """One line for each leaf of a tree, with the path to it. Items of lists are called by what names them."""
    if isinstance(value, dict) and value:
        for key in sorted(value):
            yield from lines(value[key], f"{path}.{key}" if path else key)
    elif isinstance(value, list) and value:
        seen = collections.Counter()
        for index, item in enumerate(value):
            label = called(item) if isinstance(item, dict) else None
            seen[label] += 1
            yield from lines(item, f"{path}[{index if label is None else label if seen[label] == 1 else f'{label} {seen[label]}'}]")
    else:
        yield f"{path}: {json.dumps(value, ensure_ascii=False)}"


def below(paths):
    """Tells whether a line stands at or below one of these paths. `*` is anything."""
    return re.compile("(" + "|".join(["(?!)", *(re.escape(path).replace(r"\*", ".*") for path in paths)]) + r")($|: |\.|\[)").match


def compare(step, known, sides):
    """A verdict on two answers, and what to say about it."""
    statuses = [next(line for line in side if line.startswith("status: ")) for side in sides]
    if any("no answer" in status for status in statuses):
        return "no answer", [f"  kube-apiserver's {statuses[0]}", f"  hanse's {statuses[1]}"]
    only = step.get("only", ["*"]) if statuses[0][8] == statuses[1][8] else SAID_OF_FAILURES
    sides, verdict, notes = [list(filter(below(only), side)) for side in sides], "agree", []
    for path, reason in {**known, **step.get("declared", {}), **step.get("known", {})}.items():
        left, right = [list(filter(below([path]), side)) for side in sides]
        sides = [[line for line in side if not below([path])(line)] for side in sides]
        if left != right:
            verdict = "known"
        elif path in step.get("known", {}):
            notes.append(f"  ({path} is declared as known, and does not differ: {reason})")
    different = ["  " + line for line in difflib.unified_diff(*sides, n=0, lineterm="") if line[:3] not in ("---", "+++", "@@ ")]
    more = [f"  ... and {len(different) - LINES_MAX} lines more"] if len(different) > LINES_MAX else []
    return "differ" if different else verdict, different[:LINES_MAX] + more + notes


def run(wish, scenarios, play, recorded):
    """Plays all scenarios, prints what differs, and returns the exit status."""
    answers, table = {}, []
    with concurrent.futures.ThreadPoolExecutor(2 * wish.jobs) as pool:
        played = {}
        for name in sorted(scenarios, key=lambda name: "alone" in scenarios[name]):
            if "alone" in scenarios[name]:
                concurrent.futures.wait([one for both in played.values() for one in both])
            played[name] = [pool.submit(play, server, name) for server in ("hanse", "kubernetes")]
        for name, (right, left) in played.items():
            steps = scenarios[name]["steps"]
            answers[name] = left.result() if recorded is None else recorded.get(name, [])
            answers[name] += [["status: no answer: not recorded"]] * (len(steps) - len(answers[name]))
            results = [compare(step, scenarios[name].get("known", {}), pair) for step, *pair in zip(steps, answers[name], right.result())]
            table.append((name, [sum(verdict == result[0] for result in results) for verdict in VERDICTS]))
            if wish.verbose or any(notes for _, notes in results):
                print(f"\n{name}: {scenarios[name]['about']}")
            said = []
            for number, (step, answer, (_, notes)) in enumerate(zip(steps, answers[name], results), 1):
                if notes or wish.verbose:
                    shown = [*("  " + line for line in answer if wish.verbose), *(["  as above"] if notes and notes == said else notes)]
                    print(f" {number} {title(step)}", *(line[:COLUMNS_MAX] for line in shown), sep="\n", flush=True)
                    said = notes
    total = [sum(column) for column in zip(*(counts for _, counts in table))]
    print(f"\n{'- kube-apiserver, + Hanse':32}" + "".join(f"{verdict:>10}" for verdict in VERDICTS))
    for name, counts in [*table, ("all steps", total)]:
        print(f"{name:32}" + "".join(f"{count or '':>10}" for count in counts))
    print(f"{sum(not any(counts[2:]) for _, counts in table)} of {len(table)} scenarios agree")
    if wish.record:
        wish.record.write_text(json.dumps(answers, indent=0, ensure_ascii=False) + "\n")
    return 2 if total[3] else 1 if total[2] else 0


def declare(scenarios, differences):
    """Adds the differences that stay to their steps."""
    for difference in differences:
        for name in difference["steps"].keys() & scenarios.keys():
            for number in difference["steps"][name]:
                step = scenarios[name]["steps"][number - 1]
                step["declared"] = dict.fromkeys(difference["paths"], difference["reason"])


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    path = lambda flag, default, text: parser.add_argument(flag, default=default, type=pathlib.Path, metavar="PATH", help=text)
    parser.add_argument("words", nargs="*", help="play the scenarios whose name has one of these words")
    path("--hansed", os.environ.get("HANSED", "target/release/hansed"), "the program to compare, also $HANSED")
    path("--programs", pathlib.Path.home() / ".cache/anchors", "what build.sh has built")
    path("--scenarios", HERE / "scenarios", "folder of scenarios")
    path("--record", None, "write kube-apiserver's answers to this file")
    path("--replay", None, "compare with the answers in this file: needs no kube-apiserver, and is fast")
    parser.add_argument("--entered", action="store_true", help="compare with a second kube-apiserver that is mounted by `hanse agent`")
    parser.add_argument("--jobs", default=6, type=int, help="scenarios at a time")
    parser.add_argument("--stay", action="store_true", help="leave the servers to you at the end, until Ctrl-C")
    parser.add_argument("-v", "--verbose", action="store_true", help="show all of kube-apiserver's answers")
    wish = parser.parse_args()
    scenarios = {path.stem: yaml.load(path.read_text().replace("$ns", path.stem), Loader) for path in sorted(wish.scenarios.glob("*.yaml"))
                 if not wish.words or any(word in path.stem for word in wish.words)}
    declare(scenarios, entered.differences(scenarios) if wish.entered else yaml.safe_load((HERE / "differences.yaml").read_text()))
    if wish.entered and (wish.replay or wish.record):
        give_up("--entered asks as another user than the recorded answers do: leave out --replay and --record")
    hansed = shutil.which(wish.hansed)
    if not scenarios or not hansed:
        give_up(f"no {wish.hansed}: build it, or name it with --hansed" if scenarios else "no scenario has such a name")
    if not wish.replay and not (wish.programs / "kube-controller-manager").exists():
        give_up(f"no kube-apiserver in {wish.programs}: run build.sh once, or compare with recorded answers (--replay)")
    recorded = json.loads(wish.replay.read_text()) if wish.replay else None
    known = {} if wish.entered else yaml.safe_load((HERE / "known.yaml").read_text())
    sys.setrecursionlimit(10000)  # for deep objects
    threading.stack_size(2**26)
    with tempfile.TemporaryDirectory(prefix="side-by-side-") as folder:
        servers, port = Servers(pathlib.Path(folder)), free_ports(50)
        for number in (signal.SIGINT, signal.SIGTERM):
            signal.signal(number, lambda *_: (servers.stop(), shutil.rmtree(folder), os._exit(130)))  # no step is waited for
        stranger = make_certificate(servers.folder, "hook")
        values = {"hook": hook.start(port + 49, *stranger), "ca": base64.b64encode(stranger[0].read_bytes()).decode()}
        try:
            hansed, programs = pathlib.Path(hansed).resolve(), wish.programs.resolve()
            if wish.entered:
                sides = {"hanse": entered.start_entered(servers, hansed, programs, port),
                         "kubernetes": entered.start_cluster(servers, programs, port + 40, "kube")}
            else:
                sides = {"hanse": start_hanse(servers, hansed, port)}
                if recorded is None:
                    sides["kubernetes"] = start_kubernetes(servers, programs, port + 40)
            play = lambda side, name: side in sides and Player(sides[side], name, known, values, stranger).play(scenarios[name])
            status = run(wish, scenarios, play, recorded)
            if wish.stay:
                print(f"\nKUBECONFIG={folder}/kube.kubeconfig or {folder}/hanse/kubeconfig; Ctrl-C ends the servers", flush=True)
                signal.pause()
            sys.exit(status)
        finally:
            servers.stop()


if __name__ == "__main__":
    main()

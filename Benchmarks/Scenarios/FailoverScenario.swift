internal import Glibc

/// How long a partition cannot be written when its leader hangs or loses its link, with default settings.
///
/// `scripts/interop --failover` measures it, because that can give each node a network of its own. Only root
/// can do so, so others get the figures for a hang alone.
struct FailoverScenario: Scenario {
    let name = "replication-failover"
    let summary = "three replicas: a leader hangs or loses its link"

    func run(_ bench: Workbench) throws(BenchmarkFailed) -> [Figure] {
        var figures = try measure("pause", as: "hangs", [], bench)
        if geteuid() == 0 {
            figures += try measure("cut", as: "loses its link", ["--machines"], bench)
        }
        return figures
    }

    private func measure(
        _ fault: String, as event: String, _ options: [String], _ bench: Workbench
    ) throws(BenchmarkFailed) -> [Figure] {
        guard let broker = bench.brokerPath else {
            throw BenchmarkFailed("this needs the program brokerd; run 'scripts/bench \(name)'")
        }
        let tries = bench.scaled(10)
        let arguments = [
            "--failover", "--brokerd", broker, "--faults", fault, "--tries", "\(tries)",
            "--led-quorum", "no", "yes",
        ]
        return try bench.withDirectory { (directory) throws(BenchmarkFailed) in
            let child = try ChildProcess(
                "scripts/interop", arguments + options, errors: directory + "/errors")
            let status = child.wait()
            var worst: [Double] = []
            while let line = child.readLine() {
                // "pause, led the quorum: no, 1 of 1, 10 tries: median N ms, worst N ms"
                let number = line.split(separator: " ").dropLast().last.flatMap { Double($0) }
                if line.hasPrefix("\(fault), "), let number { worst.append(number / 1000) }
            }
            guard status == 0, worst.count == 2 else {
                throw BenchmarkFailed("no result: \(readStatusFile(child.errors) ?? "")")
            }
            let what = "\(event), until another acknowledges, worst of \(tries)"
            return [
                Figure(what: "a leader \(what)", unit: "s", ours: worst[0], budget: .atMost(2.5)),
                Figure(
                    what: "a leader that also leads the quorum \(what)", unit: "s", ours: worst[1],
                    budget: .atMost(4)),
            ]
        }
    }
}

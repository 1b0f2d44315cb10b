internal import ApusPrimitives

extension ClusterFacts {
    var brokerFindings: [Finding] {
        let silent = unreachable.sorted { $0.subject < $1.subject }.map {
            Finding(label: "no response", subject: $0.subject, sentence: $0.sentence)
        }
        let fenced = fencedBrokers.sorted().map {
            Finding(
                label: "down", subject: "Broker \($0)",
                sentence:
                    "broker \($0) is fenced; if it runs, its log says why. Otherwise start it, or remove it "
                    + "with apus broker decommission")
        }
        let unchecked = uncheckedBrokers.sorted().map {
            Finding(
                severity: .warning, label: "not checked", subject: "Broker \($0)",
                sentence: "broker \($0) is not checked; that needs Describe on the cluster")
        }
        return silent + fenced + unchecked
    }

    var directoryFindings: [Finding] {
        directories.sorted { $0.broker < $1.broker }.flatMap(\.findings)
    }
}

extension ClusterFacts.Directory {
    fileprivate var findings: [Finding] {
        var found: [Finding] = []
        func add(_ severity: Finding.Severity, _ label: String, _ sentence: String) {
            found.append(
                Finding(
                    severity: severity, label: label, subject: "Broker \(broker)",
                    sentence: sentence))
        }
        if isOffline {
            add(
                .problem, "offline",
                "\(path) of broker \(broker) is offline; that broker's log says why")
        } else if let freeBytes, let totalBytes, freeBytes < totalBytes / 10 {
            add(
                .warning, "over 90% full",
                "the disk of \(path) of broker \(broker) is over 90% full; "
                    + "add space, shorten retention or move replicas")
        }
        for tail in truncatedTails {
            add(
                .problem, "truncated",
                "broker \(broker) truncated committed records and keeps them in "
                    + "\(path)/\(tail); read them with apus log dump, then remove it")
        }
        return found
    }
}

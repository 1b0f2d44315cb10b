internal import ApusPrimitives
internal import ApusWireProtocol

/// What brokers report about themselves.
extension ClusterFacts {
    var troubleFindings: [Finding] {
        troubles.sorted { $0.broker < $1.broker }.flatMap { broker, all in
            all.compactMap { $0.finding(of: broker) } + replicaFindings(all, of: broker)
        } + linkFindings + archiveFindings
    }

    /// Blames the broker that cannot be reached if several say so, or if it is known to stand still. Otherwise blames
    /// the one that reports it.
    private var linkFindings: [Finding] {
        var reporters: [Int64: [BrokerID]] = [:]
        for (broker, all) in troubles {
            for trouble in all where trouble.kind == .unreachableBroker {
                reporters[trouble.number, default: []].append(broker)
            }
        }
        return reporters.sorted { $0.key < $1.key }.map { target, brokers in
            let names = brokers.sorted().map { "\($0)" }.joined(separator: ", ")
            let blamesTarget = brokers.count > 1 || standsStill(target)
            return Finding(
                label: "link down", subject: "Broker \(blamesTarget ? "\(target)" : names)",
                sentence:
                    "broker\(brokers.count > 1 ? "s" : "") \(names) cannot reach broker \(target); check the "
                    + "network, the inter-broker listener and its logins")
        }
    }

    private func standsStill(_ broker: Int64) -> Bool {
        unreachable.contains { $0.subject == "Broker \(broker)" }
            || troubles.contains { id, all in
                Int64(id.rawValue) == broker && all.contains { $0.kind == .stalled }
            }
    }

    var minimumFindings: [Finding] {
        let ids = troubles.flatMap(\.troubles).partitions(.underMinimum)
        guard let first = ids.first else { return [] }
        return [
            Finding(
                label: "under minimum", subject: "",
                sentence: "acks=all is refused by \(ids.firstFew), because fewer replicas are in "
                    + "sync than min.insync.replicas", topics: [first.topic])
        ]
    }

    private func replicaFindings(_ all: [BrokerTrouble], of broker: BrokerID) -> [Finding] {
        let (incomplete, lost) = (all.partitions(.incompleteReplica), all.partitions(.lostRecords))
        var found: [Finding] = []
        if !incomplete.isEmpty {
            found.append(
                Finding(
                    label: "incomplete", subject: "Broker \(broker)",
                    sentence: "broker \(broker) lacks records of \(incomplete.firstFew); it copies "
                        + "them from a replica that has them, so start every broker that is down. "
                        + "If no replica has them, restore the files or restart broker \(broker)"))
        }
        if !lost.isEmpty {
            found.append(
                Finding(
                    label: "records lost", subject: "Broker \(broker)",
                    sentence: "broker \(broker) has lost records of \(lost.firstFew), and no other "
                        + "broker has them; restore the files on every replica, each while its broker is "
                        + "stopped, or restart broker \(broker) to accept the loss. If it logs that a log is not "
                        + "usable, a restart helps only once that log's directory is restored or moved away"
                ))
        }
        return found
    }
}

extension [BrokerTrouble] {
    fileprivate func partitions(_ kind: BrokerTrouble.Kind) -> [TopicPartition] {
        filter { $0.kind == kind }.map {
            TopicPartition(topic: $0.name, partition: PartitionIndex(Int32(clamping: $0.number)))
        }.sorted()
    }
}

extension BrokerTrouble {
    /// The number as bytes, rounded up.
    private var size: String {
        let (unit, name): (Int64, String) = number > 1 << 20 ? (1 << 20, "MiB") : (1 << 10, "KiB")
        return "\(number > 0 ? (number - 1) / unit + 1 : 0) \(name)"
    }

    /// nil for the kinds that are reported for several partitions or brokers together.
    fileprivate func finding(of broker: BrokerID) -> Finding? {
        func finding(_ severity: Finding.Severity, _ label: String, _ sentence: String) -> Finding {
            Finding(
                severity: severity, label: label, subject: "Broker \(broker)", sentence: sentence)
        }
        let place = "\(name) of broker \(broker)"
        return switch kind {
        case .incompleteReplica, .lostRecords, .underMinimum, .unreachableBroker: nil
        case .archiveFails, .archiveLags, .archiveHalted, .restoreUnfinished: nil
        case .archiveLoss, .archiveReadsFail: nil
        case .standby, .standbyProblem:
            Finding(
                severity: kind == .standby ? .warning : .problem, label: "standby",
                subject: "Standby", sentence: name)
        case .stalled:
            finding(
                .problem, "stalled",
                "\(place) has stood still for \(number) s; check its disks, or restart it")
        case .slow where name == Self.linkName:
            finding(
                .problem, "slow",
                "\(place) is much slower than those of the other brokers, so replicas stay out of sync where they can; check its bandwidth, its packet loss and its MTU"
            )
        case .slow:
            finding(
                .problem, "slow",
                "\(place) has lately kept writes waiting for about \(number) ms, so replicas stay out of sync where they can; check its disks and its load"
            )
        case .slowWithoutHarm:
            finding(
                .warning, "slow",
                "syncs of \(place) have lately taken about \(number) ms, but no topic there waits for them; check its disk"
            )
        case .slowSyncs:
            finding(
                .warning, "slow",
                "syncs of \(place) have lately taken about \(number) ms, and writes to synced topics wait for them; check its disk and its load"
            )
        case .selfFenced:
            finding(
                .problem, "turns writers away",
                "broker \(broker) sends writers elsewhere, because others may lead its partitions; its log says why"
            )
        case .outOfDescriptors:
            finding(
                .problem, "no descriptors",
                "broker \(broker) cannot open files; raise its ulimit -n")
        case .refusedWrites:
            finding(
                .problem, "refuses writes", "\(place) refuses writes; add space or raise its quota")
        case .failedReads:
            finding(.problem, "fails reads", "reads of \(place) fail; check its disk")
        case .vanishedDirectory:
            finding(
                .problem, "unmounted",
                "\(place) has lost its files; stop the broker and mount its disk")
        case .damagedJournal:
            finding(
                .problem, "damaged journal",
                "broker \(broker) found its journal damaged, so acknowledged records may be lost. It "
                    + "keeps the journal in \(name); read that with apus log dump, then remove it")
        case .droppedJournal:
            finding(
                .warning, "dropped journal",
                "the logs of broker \(broker) lack records of its journal, which it keeps in \(name); "
                    + "read that with apus log dump, then remove it")
        case .strayLog:
            finding(
                .warning, "stray log",
                "broker \(broker) keeps \(size) of a log that it no longer uses in \(name); remove that "
                    + "once all replicas are in sync, unless you need its records (apus log dump)")
        case .repairLacksRoom:
            finding(
                .problem, "no room to repair",
                "the repair of \(place) waits for \(size) more free space; "
                    + "add space, shorten retention or move replicas")
        case .refusedLog: finding(.problem, "name in use", "on broker \(broker), \(name)")
        case .newDirectory:
            finding(
                .warning, "new directory",
                "\(place) was empty at the start, and a directory with replicas is missing; "
                    + "unless you replaced the disk, stop the broker and mount it")
        case .expiringCertificate where number < 0:
            finding(
                .problem, "certificate",
                "the certificate of listener \(place) has expired; renew it")
        case .expiringCertificate:
            finding(
                .warning, "certificate",
                "the certificate of listener \(place) expires in \(number / 3600) h; renew it")
        }
    }
}

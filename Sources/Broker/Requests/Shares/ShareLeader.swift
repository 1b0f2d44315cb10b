internal import ApusConnections
internal import ApusCoordination
internal import ApusGroupsAndTransactions
internal import ApusMetadata
package import ApusNetworking
package import ApusPrimitives
package import ApusReplication
internal import ApusSettings
internal import ApusWireProtocol

/// What a broker does for share groups as the leader of partitions: it keeps their sessions and share partitions.
///
/// Callable from any thread, unless a comment says otherwise. It has no timer until a share partition is loaded,
/// or a group names a dead-letter topic.
package final class ShareLeader: Sendable {
    private static let troubleLimit = 1000

    private let sessions = Guarded(ShareSessionTable())
    private let partitions: SharePartitionSet
    private let watch: DeadLetterWatch
    var view: CurrentView { partitions.context.view }

    package init(
        view: CurrentView, coordinators: Coordinators, checks: ReadChecks,
        damage: DamageWatch, world: World
    ) {
        partitions = SharePartitionSet(
            ShareContext(
                view: view, world: world, states: coordinators.shareStates,
                deadLetters: DeadLetters(coordinators, view: view, world: world), checks: checks,
                damage: damage))
        watch = DeadLetterWatch(partitions, on: coordinators.deadLetterPeers.loop)
    }

    // MARK: Requests

    /// Advances the request's session and applies its acknowledgements. On the connection's loop.
    ///
    /// - Parameter then: unless this throws, called on that loop once the acknowledgements are stored or refused.
    func begin(
        _ request: ShareRequest, _ head: RequestHead, from connection: any Connection,
        rules: AnswerRules,
        then: @escaping @Sendable (ShareSessionTable.Change, [ShareResult]) -> Void
    ) throws(Refusal) {
        let cluster = view.now
        guard SupportedFeatures.hasShareGroups(cluster.image) else {
            throw Refusal(.unsupportedVersion, "share groups are off: share.version is 0")
        }
        // Nothing would end a session that was opened now.
        if request.epoch == 0, connection.isClosed {
            throw Refusal(.shareSessionNotFound, "the connection is closed")
        }
        let (id, limit) = (connection.id, Int(cluster.settings.groups.share.maximumSessions))
        let change = try sessions.withLock { (table) throws(Refusal) in
            request.epoch == 0
                ? try table.open(
                    request.member, on: id, with: request.changes?.added ?? [], limit: limit)
                : try table.advance(request.member, epoch: request.epoch, changes: request.changes)
        }
        if request.acknowledged.isEmpty {
            carryOut(change, of: request.member)
            return then(change, [])
        }
        let (loop, access) = (connection.loop, Self.access(of: head, connection, rules))
        let results = Gathered<ShareResult>(request.acknowledged.count) { results in
            loop.execute { then(change, results) }
        }
        let parting = Set(change.dropped.map(\.key))
        for (position, item) in request.acknowledged.enumerated() {
            let reply: SharePartition.Reply = { [key = item.key] in
                results.put(ShareResult(key, acknowledgeError: $0), at: position)
            }
            do throws(Refusal) {
                _ = try LedPartition(item.key, in: cluster, access: access)
                var acknowledgements = try item.acknowledgements.get()
                acknowledgements.isParting = change.session == nil || parting.contains(item.key)
                guard let driver = partitions[item.key] else { throw SharePartition.notLoaded }
                driver.acknowledge(acknowledgements, by: request.member.id, on: loop, reply: reply)
            } catch {
                reply(error)
            }
        }
        // After the acknowledgements, so that closing releases only the other records.
        carryOut(change, of: request.member)
    }

    /// Sends kept records again, or discards them. Unless this throws, the order gets its reply, on any thread.
    func submit(
        _ order: SharePartition.KeptOrder, to key: SharePartitionKey, on loop: any EventLoop
    ) throws(Refusal) {
        let cluster = view.now
        let driver = try partitions.attach(
            key, to: try LedPartition(key, in: cluster), in: cluster, on: loop)
        defer { driver.detach() }
        try driver.step { (machine, now) throws(Refusal) in
            driver.endDeletedRecords(of: &machine)
            try machine.submit(order, at: now)
        }
    }

    var context: ShareContext { partitions.context }

    /// The share partitions of a session, loaded if necessary, or why they cannot be fetched.
    func sources(
        of members: [SessionPartition], for call: Call<ShareFetchResponse>
    ) -> [ShareReading.Source] {
        let (cluster, access) = (view.now, Self.access(of: call.head, call.connection, call.rules))
        return members.map { member in
            let driver = Result { () throws(Refusal) in
                let led = try LedPartition(member.key, in: cluster, access: access)
                if let driver = member.driver, driver.serves(led.partition, in: led.epoch) {
                    return driver
                }
                let driver = try partitions.attach(
                    member.key, to: led, in: cluster, on: call.connection.loop)
                member.keep(driver)
                return driver
            }
            return ShareReading.Source(partition: member, driver: driver)
        }
    }

    private static func access(
        of head: RequestHead, _ connection: any Connection, _ rules: AnswerRules
    ) -> Access? {
        rules.access?.access(
            of: RequestOrigin.Client(
                principal: head.principal, address: connection.peerAddress, id: head.clientID))
    }

    /// - Parameter member: nil if its session has ended.
    private func carryOut(_ change: ShareSessionTable.Change, of member: ShareMember? = nil) {
        if let member, change.session != nil {
            for partition in change.dropped {
                partition.driver?.advance { machine, _ in machine.memberLeft(member.id) }
            }
        }
        if let session = change.ended {
            session.end()
            for partition in change.released {
                partitions[partition.key]?.advance { machine, _ in
                    // The member may have opened another session by now, and acquired records in it. Then this
                    // one counts as replaced. Nothing is acquired between the check and the release.
                    let isReplaced = sessions.withLock { $0.contains(session.member) }
                    #if APUS_SABOTAGE
                    if isSabotaged("releaseAfterReopening") {
                        return machine.release(session.member.id)
                    }
                    #endif
                    if !isReplaced { machine.release(session.member.id) }
                }
            }
        }
        for partition in change.dropped { partition.drop() }
    }

    // MARK: The broker

    package func connectionClosed(_ connection: any Connection) {
        let id = connection.id
        for change in sessions.withLock({ $0.close(connection: id) }) { carryOut(change) }
    }

    /// After each new view: drops share partitions that another broker may have led, and gives the others their
    /// settings and leader epoch.
    package func metadataChanged() {
        let cluster = view.now
        guard SupportedFeatures.hasShareGroups(cluster.image) else { return dropAll() }
        watch.metadataChanged(to: cluster)
        for driver in partitions.all {
            do throws(Refusal) {
                let led = try LedPartition(driver.key, in: cluster)
                if driver.serves(led.partition, in: led.epoch) {
                    driver.advance()
                } else {
                    driver.end()
                }
            } catch {
                driver.end(error)
            }
        }
    }

    /// Drops every share partition and session. Requests and views that arrive later load nothing.
    package func stop() {
        partitions.close()
        watch.stop()
        dropAll()
    }

    private func dropAll() {
        watch.pause()
        for driver in partitions.all { driver.end() }
        for change in sessions.withLock({ $0.closeAll() }) { carryOut(change) }
    }

    // MARK: Metrics and health

    package var totals: ShareTotals { partitions.context.totals.withLock { $0 } }
    package var sessionCount: Int { sessions.withLock { $0.count } }

    /// The loaded share partitions, those that are stalled, and their records that wait for dead letters.
    package func survey() -> (partitionCount: Int, stalledCount: Int, archivingCount: Int) {
        let all = partitions.all
        let stalled = all.count { driver in
            let stall = driver.stall
            return stall.letters != nil || stall.state != nil || driver.keepsTooMany
        }
        return (all.count, stalled, all.reduce(0) { $0 + $1.archivingCount })
    }

    /// One for each group that is stalled on this broker, or whose dead-letter topic is unusable. The stalled
    /// ones come first.
    var troubles: [ListGroupsResponse.Trouble] {
        let cluster = view.now
        guard SupportedFeatures.hasShareGroups(cluster.image) else { return [] }
        var (found, named) = ([ListGroupsResponse.Trouble](), Set<ExactString>())
        func add(
            _ group: String, topic: String, isStalled: Bool, isFull: Bool = false, _ reason: String
        ) {
            guard found.count < Self.troubleLimit, named.insert(group.exact).inserted else {
                return
            }
            var trouble = ListGroupsResponse.Trouble()
            (trouble.groupId, trouble.deadLetterTopic) = (group, topic)
            (trouble.isStalled, trouble.reason) = (isStalled, reason)
            trouble.keepsTooMany = isFull
            found.append(trouble)
        }
        for driver in partitions.all where !named.contains(driver.key.group) {
            let (group, stall) = (driver.key.group, driver.stall)
            if let error = stall.letters,
                let topic = cluster.shareSettings(of: group).deadLetterTopic
            {
                let problem = cluster.problem(withDeadLetterTopic: topic)
                // The topic has been fixed since the last attempt.
                if problem == nil, cluster.image.topic(named: topic) != nil,
                    [.invalidConfig, .unknownTopicOrPartition].contains(error.code)
                {
                    continue
                }
                let reason = problem ?? "its dead letters cannot be written: \(error.message)"
                add(group.text, topic: topic, isStalled: true, reason)
            } else if let error = stall.state {
                add(
                    group.text, topic: "", isStalled: true,
                    "its progress cannot be stored: \(error.message)")
            } else if driver.keepsTooMany {
                add(
                    group.text, topic: "", isStalled: true, isFull: true,
                    "it can keep no more failed records of \(driver.partition.id)")
            }
        }
        for (group, topic, reason) in DeadLetterWatch.problems(in: cluster) {
            add(group, topic: topic, isStalled: false, reason)
        }
        return found
    }
}

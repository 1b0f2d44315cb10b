internal import ApusClient
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusReplication
internal import ApusSettings
internal import ApusWireProtocol

/// Gives this cluster the source's ACLs, quotas, passwords and settings of groups. It also reads the share groups' positions, which
/// the next point takes along.
struct RightsKeeper {
    private static let pauseMilliseconds: Int64 = 2000

    let source: Source
    let findings: SharedFindings

    private var site: Site { source.site }
    private var keepsClusterRules: Bool {
        site.view.now.settings.accessPolicy?.superUsers.isEmpty == true
    }

    /// Ends when its task is cancelled.
    func run() async {
        var lastSuccess = site.now
        while !Task.isCancelled {
            do {
                try await follow()
                lastSuccess = site.now
            } catch {
                if site.now.milliseconds(since: lastSuccess) > Findings.patienceMilliseconds {
                    let problem =
                        "ACLs, quotas and passwords are not being copied: \(sentence(error))"
                    findings.withLock { $0.rightProblems = [problem] }
                }
            }
            try? await site.sleep(milliseconds: Self.pauseMilliseconds)
        }
    }

    func follow() async throws {
        let admin = try await source.admin()
        var (problems, notes): ([String], [String]) = ([], [])
        /// nil if the source refuses, or has no such thing. What is here then stays.
        func read<Value>(_ subject: String, _ body: () async throws -> Value) async throws -> Value?
        {
            do { return try await body() } catch let error as ClientError {
                if error.isUnsupported || error.code == .securityDisabled { return nil }
                guard let code = error.code, !code.isRetriable else { throw error }
                problems.append("\(subject) are not copied: \(error)")
                return nil
            }
        }
        var theirs: [RightsPlan.Kind: [MetadataRecord]] = [:]
        theirs[.acl] = try await read("ACLs") { try await acls(of: admin, notes: &notes) }
        theirs[.quota] = try await read("quotas") { try await Self.quotas(of: admin) }
        theirs[.group] = try await read("the settings of groups") {
            try await Self.groupSettings(of: admin)
        }
        let described = try await source.ask(.describeSource)
        if let described, described.state == StandbyState.handedOver.rawValue,
            described.peerClusterId.exact != site.image.clusterID.exact
        {
            problems.append(
                "the source has handed over to cluster \(described.peerClusterId), whose records do not arrive here"
            )
        }
        if let described, !described.withholdsCredentials {
            theirs[.user] = try described.credentials.map {
                .userScramCredential(try UserScramCredentialRecord($0.value, version: 0))
            }
        } else if (try? await admin.credentials())?.isEmpty == false {
            let reason =
                described == nil
                ? "the source does not give them out"
                : "the standby is not a super user over TLS there"
            notes.append(
                "passwords are not copied, because \(reason); set them here with apus user")
        }
        let image = site.image
        let plan = RightsPlan(
            theirs, inherited: described?.copiedRights ?? [], in: image, nodeUser: site.nodeUser(),
            keepsClusterRules: keepsClusterRules, random: site.world.random)
        try await site.copy(rights: plan.records, in: image)
        if !plan.ownUsers.isEmpty {
            let users = plan.ownUsers.exactSet.sortedTexts.joined(separator: ", ")
            notes.append("these users keep the passwords that they have here: \(users)")
        }
        try await inheritGroups(described?.copiedRights ?? [])
        if described == nil,
            let hidden = try await read("topics that are hidden", source.hiddenTopics),
            !hidden.isEmpty
        {
            problems.append(
                "the standby's user may not describe these topics of the source, so they are not copied; allow that, "
                    + "or exclude them: \(hidden.joined(separator: ", "))")
        }
        let shares = try await read("share groups") { try await source.sharePositions() }
        findings.withLock { [problems, notes] in
            ($0.rightProblems, $0.rightNotes, $0.shareGroups) = (problems, notes, shares)
        }
    }

    /// On the way back, this cluster's own offsets are the source's too. That is noted once, because the source's notes stay.
    private func inheritGroups(_ keys: [String]) async throws {
        let image = site.image
        let done = StandbyNote.inherited(term: image.standbyTerm)
        if keys.isEmpty || image.standby?.rights[done.key.exact] != nil { return }
        let groups = keys.compactMap(StandbyNote.init(key:)).filter { $0.group != nil }
        let earlier = image.standbyNotes.filter { if case .inherited = $0 { true } else { false } }
        try await site.copy(
            rights: StandbyNote.records(adding: groups, removing: earlier)
                + StandbyNote.records(adding: [done], removing: []), in: image)
        try await site.awaitImage { $0.rights[done.key.exact] != nil }
    }

    private func acls(of admin: Admin, notes: inout [String]) async throws -> [MetadataRecord] {
        let rules = try await admin.acls(matching: ACL()).compactMap { acl in
            var record = AccessControlEntryRecord()
            (record.resourceType, record.resourceName) = (acl.resource.rawValue, acl.name ?? "")
            (record.patternType, record.principal) = (acl.pattern.rawValue, acl.principal ?? "")
            (record.host, record.operation) = (acl.host ?? "", acl.operation.rawValue)
            record.permissionType = acl.permission.rawValue
            return AccessRule(record)
        }
        let policy = site.view.now.settings.accessPolicy
        if policy == nil, !rules.isEmpty {
            notes.append(
                "the source has ACLs, but this cluster has no authorizer, so anybody may read the copies"
            )
        } else if keepsClusterRules, rules.contains(where: { $0.pattern.type == .cluster }) {
            notes.append(
                "ACLs on the cluster are not copied, because without super.users they could lock the nodes out"
            )
        }
        return rules.map { .accessControlEntry($0.record(id: .zero)) }
    }

    private static func quotas(of admin: Admin) async throws -> [MetadataRecord] {
        try await admin.quotas(of: [:]).compactMap { quota in
            let parts = quota.entity.sorted { $0.key < $1.key }.map {
                ClientQuotaRecord.EntityData(type: $0.key, name: $0.value)
            }
            guard let entity = try? QuotaEntity(parts), let kind = QuotaKind(rawValue: quota.name),
                entity.kinds.contains(kind), quota.value > 0, quota.value < Double(Int64.max)
            else { return nil }
            return entity.record(kind, quota.value)
        }
    }

    private static func groupSettings(of admin: Admin) async throws -> [MetadataRecord] {
        var records: [MetadataRecord] = []
        for group in try await admin.groupsWithSettings() {
            for setting in try await admin.settings(of: .group(group)) where setting.source == .own
            {
                guard let value = setting.value,
                    ConfigurationRules.validateGroup(setting.name, value) == nil
                else { continue }
                records.append(.groupSetting(setting.name, value, of: group))
            }
        }
        return records
    }
}

internal import ApusAudit
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusWireProtocol

extension UpdateFeaturesRequest {
    var isChange: Bool { !validateOnly }

    func list(
        into changes: inout AuditChanges, _ response: UpdateFeaturesResponse,
        before image: MetadataImage
    ) {
        var codes = ResultCodes(general: response.errorCode)
        for result in response.results { codes[result.feature] = result.errorCode }
        for update in featureUpdates {
            changes.add(
                AuditChange(
                    "set", "feature", update.feature,
                    from: "\(image.features[update.feature] ?? 0)",
                    to: "\(update.maxVersionLevel)"),
                code: codes[update.feature])
        }
    }
}

extension UnregisterBrokerRequest {
    func list(
        into changes: inout AuditChanges, _ response: UnregisterBrokerResponse,
        before _: MetadataImage
    ) {
        changes.add(AuditChange("unregister", "broker", "\(brokerId)"), code: response.errorCode)
    }
}

extension UnregisterControllerRequest {
    func list(
        into changes: inout AuditChanges, _ response: UnregisterControllerResponse,
        before _: MetadataImage
    ) {
        changes.add(
            AuditChange("unregister", "controller", "\(controllerId)"), code: response.errorCode)
    }
}

extension AddRaftVoterRequest {
    func list(
        into changes: inout AuditChanges, _ response: AddRaftVoterResponse, before _: MetadataImage
    ) {
        changes.add(
            AuditChange(
                "add-voter", "controller", "\(voterId)",
                to: listeners.first.map { "\($0.host):\($0.port)" }),
            code: response.errorCode)
    }
}

extension RemoveRaftVoterRequest {
    func list(
        into changes: inout AuditChanges, _ response: RemoveRaftVoterResponse,
        before _: MetadataImage
    ) {
        changes.add(
            AuditChange("remove-voter", "controller", "\(voterId)"), code: response.errorCode)
    }
}

extension ManageArchiveRequest {
    private var action: String? {
        switch ArchiveCommand(rawValue: command) {
        case .resume?: discardsOther ? "resume-discarding" : "resume"
        case .restore?: isDrill ? "restore-as-drill" : "restore"
        case .describe?, .planRestore?, .listCatalogs?, nil: nil
        }
    }

    var isChange: Bool { action != nil }

    /// The client asks again for as long as the command runs.
    func activity(_ response: ManageArchiveResponse) -> String? {
        response.errorCode == ErrorCode.requestTimedOut.rawValue ? action : nil
    }

    func list(
        into changes: inout AuditChanges, _ response: ManageArchiveResponse, before _: MetadataImage
    ) {
        guard let action else { return }
        changes.add(AuditChange(action, "archive", folder), code: response.errorCode)
    }
}

extension VerifyArchiveRequest {
    private var change: AuditChange? {
        switch VerifyAction(rawValue: action) {
        case .skipLost?: AuditChange("skip-lost", "topic", topic, partition: partitionIndex)
        case .recreate?: AuditChange("recreate", "archive", nil)
        case .verify?, nil: nil
        }
    }

    var isChange: Bool { change != nil }

    /// The client asks again for as long as the check runs.
    func activity(_ response: VerifyArchiveResponse) -> String? {
        response.errorCode == ErrorCode.requestTimedOut.rawValue ? "\(run)" : nil
    }

    func list(
        into changes: inout AuditChanges, _ response: VerifyArchiveResponse, before _: MetadataImage
    ) {
        guard let change else { return }
        changes.add(change, code: response.errorCode)
    }
}

/// The link is not shown, because it has the password for the source.
extension ManageStandbyRequest {
    private var action: String? {
        switch StandbyCommand(rawValue: command) {
        case .start?: "start"
        case .promote?: "promote"
        case .handOver?: "hand-over"
        case .describe?, .inspect?, .describeSource?, .takePoint?, nil: nil
        }
    }

    var isChange: Bool { action != nil }

    func list(
        into changes: inout AuditChanges, _ response: ManageStandbyResponse, before _: MetadataImage
    ) {
        guard let action else { return }
        changes.add(AuditChange(action, "standby", nil), code: response.errorCode)
    }
}

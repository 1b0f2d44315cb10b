internal import ApusMetadata
internal import ApusPrimitives
package import ApusWireProtocol

/// The states of the cluster's folder in the bucket.
///
///     founding --found--> active <--resume-- halted
///                         |  ^ '----halt-----^
///      (no topics) --beginRestore--> restoring --finishRestore--> active, or halted for good in a drill
///
/// Each request names the catalog number that its sender knows, and is refused if that is not the current
/// one. So of two keepers only one gets a number, and a keeper with old metadata halts nothing.
/// A repeated request succeeds.
extension ControllerMachine {
    package func alterArchiveFolder(
        _ request: AlterArchiveFolderRequest, _ context: DecisionContext
    ) -> Decision<AlterArchiveFolderResponse> {
        do throws(Refusal) {
            return Decision(AlterArchiveFolderResponse(), records: try records(request, context))
        } catch {
            return Decision(request.refused(error))
        }
    }

    private func records(
        _ request: AlterArchiveFolderRequest, _ context: DecisionContext
    ) throws(Refusal) -> [MetadataRecord] {
        guard let change = FolderChange(rawValue: request.change) else {
            throw Refusal(.invalidRequest, "\(request.change) is not a known change of a folder.")
        }
        if change == .beginRestore { return try recordsBeginningRestore(request, context) }
        guard var folder = image.archiveFolder, folder.identity == request.knownIdentity else {
            throw Self.outdatedFolder
        }
        let isCurrent = folder.catalogNumber == request.knownCatalog
        switch (change, folder.state) {
        case (.found, .founding) where folder.name == request.name: folder.state = .active
        case (.found, .active): return []
        case (.rename, .founding) where !request.name.isEmpty: folder.name = request.name
        case (.commitCatalog, _) where folder.hasCatalog(of: request): return []
        case (.resume, _) where folder.hasCatalog(of: request): return []
        case (.commitCatalog, .active) where isCurrent: try folder.takeCatalog(of: request)
        case (.halt, .active) where isCurrent: (folder.state, folder.note) = (.halted, request.note)
        case (.halt, .halted): return []
        case (.resume, .halted) where isCurrent && !folder.isDrill:
            try folder.takeCatalog(of: request)
            (folder.state, folder.firstCatalog, folder.note) = (.active, folder.catalogNumber, "")
        case (.forget, .active):
            return request.sweptArchives.prefix(Self.recordLimit)
                .filter { image.droppedArchives[$0] != nil }
                .map { .droppedArchive(DroppedArchiveRecord($0, isSwept: true)) }
        case (.restoreRecords, .restoring) where isCurrent:
            return try recordsRestoring(request.records.map(\.value), context)
        case (.finishRestore, .restoring) where isCurrent:
            folder.state = folder.isDrill ? .halted : .active
        case (.finishRestore, .active): return []
        case (.finishRestore, .halted) where folder.isDrill: return []
        default: throw Self.outdatedFolder
        }
        return [folder.record]
    }

    static var outdatedFolder: Refusal {
        Refusal(.invalidUpdateVersion, "The state of the archive has changed meanwhile.")
    }
}

extension ArchiveFolder {
    func hasCatalog(of request: AlterArchiveFolderRequest) -> Bool {
        catalogNumber == request.catalogNumber && catalogToken == request.catalogToken
    }

    fileprivate mutating func takeCatalog(of request: AlterArchiveFolderRequest) throws(Refusal) {
        guard request.catalogNumber > catalogNumber else {
            throw Refusal(.invalidRequest, "The number of a catalog must be above the last one.")
        }
        (catalogNumber, catalogToken) = (request.catalogNumber, request.catalogToken)
    }
}

// The meanings of the numbers in the requests about a cluster's archive.

/// What an AlterArchiveFolder request does.
package enum FolderChange: Int8, Sendable {
    /// The bucket has the identity.
    case found
    /// The bucket has another cluster's identity under this name.
    case rename
    /// Reserves the name of the next catalog.
    case commitCatalog
    case halt
    case resume
    /// The objects of some dropped archives are gone.
    case forget
    case beginRestore
    case restoreRecords
    case finishRestore
}

/// What a ManageArchive request does.
package enum ArchiveCommand: Int8, Sendable {
    case describe
    case resume
    /// Says what `restore` would do.
    case planRestore
    case restore
}

/// What a KeeperTask request does.
package enum KeeperTask: Int8, Sendable {
    case readOffsets
    case restoreOffsets
    case abortTransactions
}

extension ManageArchiveResponse: RefusableResponse {}
extension KeeperTaskResponse: RefusableResponse {}

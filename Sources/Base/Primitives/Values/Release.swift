/// The release, as `--version` says it.
package enum Release {
    package static let version = "0.6.0"
}

extension ShareGroupSettings {
    /// The settings of a group that has `own` settings.
    package func with(_ own: ResourceConfiguration) -> Self { self }
}

//! The names of the calls, for URLs, errors and token scopes. Sends nothing.

reconcile_kit::named_enum! {
    /// The calls to Garage that this product makes.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
    pub enum Call {
        /// `GET /v2/GetClusterHealth`
        GetClusterHealth,
        /// `GET /v2/GetBucketInfo`
        GetBucketInfo,
        /// `POST /v2/CreateBucket`
        CreateBucket,
        /// `POST /v2/UpdateBucket`
        UpdateBucket,
        /// `POST /v2/AddBucketAlias`
        AddBucketAlias,
        /// `POST /v2/RemoveBucketAlias`
        RemoveBucketAlias,
        /// `POST /v2/DeleteBucket`
        DeleteBucket,
        /// `GET /v2/GetKeyInfo`
        GetKeyInfo,
        /// `GET /v2/ListKeys`
        ListKeys,
        /// `POST /v2/CreateKey`
        CreateKey,
        /// `POST /v2/ImportKey`
        ImportKey,
        /// `POST /v2/UpdateKey`
        UpdateKey,
        /// `POST /v2/DeleteKey`
        DeleteKey,
        /// `POST /v2/AllowBucketKey`
        AllowBucketKey,
        /// `POST /v2/DenyBucketKey`
        DenyBucketKey,
        /// `GET /v2/ListBuckets`
        ListBuckets,
        /// `POST /v2/CleanupIncompleteUploads`
        CleanupIncompleteUploads,
        /// `GET /BUCKET?list-type=2` of the S3 API
        ListObjectsV2,
        /// `POST /BUCKET?delete` of the S3 API
        DeleteObjects,
    }
}

impl Call {
    /// The use of the call, for users who limit the scope of a token.
    #[must_use]
    pub fn purpose(self) -> &'static str {
        match self {
            Self::GetClusterHealth => {
                "the probe of a GarageCluster with `connectTo`; without it the phase shows only that the token is accepted"
            }
            Self::GetBucketInfo => {
                "every bucket: find it and compare it; the probe, where GetClusterHealth is refused"
            }
            Self::CreateBucket => "a bucket without `spec.bucketId`",
            Self::UpdateBucket => "website, quotas, lifecycle and CORS rules",
            Self::AddBucketAlias => "the wanted alias, and local aliases",
            Self::RemoveBucketAlias => {
                "an alias that is no longer wanted, and the alias that a creation begins with"
            }
            Self::DeleteBucket => "`deletionPolicy: Delete`; not needed with `Retain`",
            Self::GetKeyInfo => "every GarageKey: compare the key and read its secret",
            Self::ListKeys => "a GarageKey whose creation got no answer",
            Self::CreateKey => "a GarageKey without `spec.importKey`, and each rotation",
            Self::ImportKey => "`spec.importKey` with a key that Garage does not have",
            Self::UpdateKey => "name, expiry and `createBucket` of a key",
            Self::DeleteKey => "the deletion of a GarageKey, and the end of a rotation",
            Self::AllowBucketKey => "a permission that a key lacks",
            Self::DenyBucketKey => "a permission that is no longer wanted",
            Self::ListBuckets => "a GarageKey with `spec.allBuckets`",
            Self::CleanupIncompleteUploads => "`spec.emptyOnDelete` with unfinished uploads",
            Self::ListObjectsV2 | Self::DeleteObjects => "`spec.emptyOnDelete`",
        }
    }

    /// Whether the call goes to the S3 API, and so belongs to no token's scope.
    #[must_use]
    pub fn is_s3(self) -> bool {
        self >= Self::ListObjectsV2
    }

    /// Whether only GarageKeys and `spec.emptyOnDelete` need the call.
    #[must_use]
    pub fn is_about_keys(self) -> bool {
        self >= Self::GetKeyInfo
    }

    /// Whether the call can change something in Garage.
    #[must_use]
    pub fn writes(self) -> bool {
        !matches!(
            self,
            Self::GetClusterHealth
                | Self::GetBucketInfo
                | Self::GetKeyInfo
                | Self::ListKeys
                | Self::ListBuckets
                | Self::ListObjectsV2
        )
    }
}

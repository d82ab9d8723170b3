//! The objects of the Garage in memory. They are only a count: each name says how many objects follow it.

use super::{FakeGarage, FakeState, lock, refuse};
use crate::admin::{AdminError, AdminErrorClass, BucketId, ObjectRequest, PAGE};

impl FakeGarage {
    /// Begins uploads that no client finishes.
    pub fn set_uploads(&self, id: &BucketId, uploads: u64) {
        lock(&self.0).uploads.insert(id.clone(), uploads);
    }

    /// Counts the unfinished uploads. Like a real Garage, this one keeps those of a deleted bucket.
    #[must_use]
    pub fn count_uploads(&self, id: &BucketId) -> u64 {
        lock(&self.0).uploads.get(id).copied().unwrap_or_default()
    }

    /// Returns the bucket that a request reaches, if its key may read and write there.
    #[must_use]
    pub fn find_target(&self, request: ObjectRequest<'_>) -> Option<BucketId> {
        lock(&self.0).find_target(request)
    }
}

impl FakeState {
    fn find_target(&self, request: ObjectRequest<'_>) -> Option<BucketId> {
        let target = match request {
            ObjectRequest::AbortUploads(id) => return Some(id.clone()),
            ObjectRequest::List(target, _) | ObjectRequest::Delete(target, _) => target,
        };
        let key = self.keys.get(&target.credentials.id)?.as_ref()?;
        let id = key.resolve_alias(target.alias)?;
        let permissions = key.permissions_on(id);
        (key.credentials() == target.credentials && permissions.read && permissions.write).then(|| id.clone())
    }

    pub(super) fn answer_object_request(
        &mut self,
        request: ObjectRequest<'_>,
    ) -> Result<Vec<String>, AdminError> {
        let bucket = self.find_target(request).and_then(|id| self.buckets.get_mut(&id));
        match (request, bucket) {
            (ObjectRequest::AbortUploads(id), _) => drop(self.uploads.remove(id)),
            (_, None) => return refuse(AdminErrorClass::Unauthorized, request.call(), "403 AccessDenied"),
            (ObjectRequest::List(_, after), Some(bucket)) => {
                let following = after.and_then(|name| name.parse().ok()).unwrap_or(u64::MAX);
                let numbers = (0..bucket.objects.min(following)).rev();
                return Ok(numbers.take(PAGE).map(|number| number.to_string()).collect());
            }
            (ObjectRequest::Delete(_, names), Some(bucket)) => {
                bucket.objects = bucket.objects.saturating_sub(names.len() as u64);
            }
        }
        Ok(Vec::new())
    }
}

//! The calls that empty a bucket: the fake answers as a real Garage does.

use routewright_garage::{
    admin::{AdminErrorClass, Endpoint, KeyRequest, ObjectRequest, S3Api, S3Bucket},
    testing::{FakeGarage, GarageWorld},
};

use super::{
    key_objects::{READ_WRITE, credentials},
    real::RealGarage,
};

async fn empty_one_bucket(world: &dyn GarageWorld, target: &S3Bucket) {
    let (admin, key) = (world.admin(), &target.credentials.id);
    let id = admin.create_bucket("pages").await.unwrap().id;
    world.put_object(&id).await;
    let list = ObjectRequest::List(target, None);
    for missing in [
        KeyRequest::Import(target.credentials.clone(), "temporary".into()),
        KeyRequest::AddAlias(key.clone(), id.clone(), target.alias.into()),
        KeyRequest::Allow(key.clone(), id.clone(), READ_WRITE),
    ] {
        let error = admin.send_object_request(list).await.unwrap_err();
        assert_eq!(error.class(), AdminErrorClass::Unauthorized, "{error}");
        assert!(!error.to_string().contains(key.as_str()), "{error}");
        admin.send_key_request(&missing).await.unwrap();
    }
    let names = admin.send_object_request(list).await.unwrap();
    assert_eq!(names.len(), 1);
    let delete = ObjectRequest::Delete(target, &names);
    for request in [
        ObjectRequest::List(target, Some(&names[0])),
        delete,
        delete,
        list,
        ObjectRequest::AbortUploads(&id),
    ] {
        assert_eq!(admin.send_object_request(request).await, Ok(Vec::new()));
    }
    admin.delete_bucket(&id).await.unwrap();
}

#[tokio::test]
#[ignore = "needs Garage 2.5"]
async fn the_fake_lists_and_deletes_objects_as_a_real_garage_does() {
    let Some(garage) = RealGarage::start(".web.example.com").await else {
        return;
    };
    let endpoint = Endpoint::parse(&format!("http://{}", garage.s3_address)).unwrap();
    let target = S3Bucket {
        api: S3Api {
            endpoint,
            region: "garage".into(),
        },
        credentials: credentials(1),
        alias: "local",
    };
    empty_one_bucket(&garage, &target).await;
    empty_one_bucket(&FakeGarage::new(), &target).await;
}

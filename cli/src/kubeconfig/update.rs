//! Gives existing kubeconfig files a context for each region.

use hanse_schema::value::text;
use serde_json::Value;

use super::regions::{Region, note, noted, set_host};
use super::write::{insert, save};
use super::{Context, Kubeconfig, split_server};
use crate::client::ClientError;

impl Kubeconfig {
    /// Adds the missing contexts to the file that has the user, and corrects the federation's clusters in all files.
    /// Returns whether each region's context is new.
    ///
    /// # Errors
    /// A name belongs to another server. No file has changed then.
    pub(crate) fn update(mut self, own: &Context, regions: &[Region], prefix: &str) -> Result<Vec<bool>, ClientError> {
        let before = self.files.clone();
        for (_, content) in &mut self.files {
            let clusters = content.get_mut("clusters").and_then(Value::as_array_mut).into_iter().flatten();
            for cluster in clusters.filter_map(|entry| entry.get_mut("cluster")) {
                correct(cluster, own.server().0, regions);
            }
        }
        let names: Vec<String> = regions.iter().map(|region| format!("{prefix}{}", region.name)).collect();
        let places = names.iter().zip(regions).map(|(name, region)| self.place_of(name, region));
        let places = places.collect::<Result<Vec<_>, _>>()?;
        let mut model = own.clone();
        model.set_place(places.iter().flatten().next().map_or(own.place(), String::as_str));
        let file = self.entry("user", &own.user_name).map(|(path, _)| path.to_owned());
        let at = self.files.iter().position(|(path, _)| Some(path) == file.as_ref()).unwrap_or_default();
        for ((name, region), place) in names.iter().zip(regions).zip(&places) {
            let mut context = model.at(region)?;
            note(&mut context.cluster, regions);
            if let Some((_, content)) = self.files.get_mut(at).filter(|_| place.is_none()) {
                insert(content, name, &context);
            }
        }
        for ((path, content), _) in self.files.iter().zip(&before).filter(|(now, before)| now != before) {
            save(path, content)?;
        }
        Ok(places.iter().map(Option::is_none).collect())
    }

    /// The path in the server's URL of a region's context; `None` if the name is free.
    pub(super) fn place_of(&self, name: &str, region: &Region) -> Result<Option<String>, ClientError> {
        let context = self.entry("context", name).map(|(_, context)| context);
        let cluster = self.entry("cluster", context.as_ref().map_or(name, |context| text(&context["cluster"])));
        match (&context, cluster.as_ref().map(|(_, cluster)| split_server(cluster))) {
            (None, None) => Ok(None),
            (Some(_), Some((host, place))) if host == region.server => Ok(Some(place.to_owned())),
            _ => Err(ClientError::Refused(format!(
                "the kubeconfig uses the name {name:?} for something else than region {} at {}: give a --prefix",
                region.name, region.server
            ))),
        }
    }
}

/// If a cluster belongs to the federation, lists the regions in it, and follows its region to a new address.
fn correct(cluster: &mut Value, own_host: &str, regions: &[Region]) {
    let (known, host) = (noted(cluster), split_server(cluster).0.to_owned());
    let is_listed = regions.iter().any(|region| region.server == host);
    if !is_listed && host != own_host && !known.iter().any(|region| regions.contains(region)) {
        return;
    }
    let former = known.iter().find(|region| region.server == host).filter(|_| !is_listed);
    if let Some(moved) = former.and_then(|former| regions.iter().find(|region| region.name == former.name)) {
        set_host(cluster, &moved.server);
    }
    note(cluster, regions);
}
